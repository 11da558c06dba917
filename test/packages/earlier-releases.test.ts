/** The upgrades from earlier releases. The one from the last release is in test/interop/last-release.test.ts. */
import { test } from 'node:test'
import { programOf, SECOND_BUILD, skipWithout, VERSION_0_3, VERSION_0_4 } from '../interop/testing/released-programs.ts'
import { upgradeInPlace } from '../interop/testing/upgrade-in-place.ts'

for (const commit of [SECOND_BUILD, VERSION_0_3, VERSION_0_4])
  test(`the data directories of ${commit} go on delivering after an upgrade and a chown -R`, { skip: skipWithout(commit) }, (t) =>
    upgradeInPlace(t, programOf(commit)),
  )

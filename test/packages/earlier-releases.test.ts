/** The upgrades from earlier releases. The one from the last release is in test/interop/last-release.test.ts. */
import { test } from 'node:test'
import { EARLIER_RELEASES, programOf, skipWithout } from '../interop/testing/released-programs.ts'
import { upgradeInPlace } from '../interop/testing/upgrade-in-place.ts'

for (const [version, commit] of Object.entries(EARLIER_RELEASES).slice(2))
  test(`the data directories of ${version} go on delivering after an upgrade and a chown -R`, { skip: skipWithout(commit) }, (t) =>
    upgradeInPlace(t, programOf(commit)),
  )

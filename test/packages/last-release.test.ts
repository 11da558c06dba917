/** The upgrade from the last release. Those from earlier ones are in test/interop/released-agents.test.ts. */
import { test } from 'node:test'
import { programOf, skipWithout, VERSION_0_4 } from '../interop/testing/released-programs.ts'
import { upgradeInPlace } from '../interop/testing/upgrade-in-place.ts'

test('the data directories of 0.4.0 go on delivering after an upgrade and a chown -R', { skip: skipWithout(VERSION_0_4) }, (t) =>
  upgradeInPlace(t, programOf(VERSION_0_4)),
)

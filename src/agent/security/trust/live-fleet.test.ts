/** Tests of how a seed treats stopped members when it gives their names to new machines. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import { Listeners } from '../../../system/listeners.ts'
import { LiveFleet, type LiveFleetParts } from './live-fleet.ts'
import type { MachineNames } from './machine-names.ts'

function fleetOf(): { fleet: LiveFleet; events: Listeners<object>; prunes: Listeners<string>; retired: string[] } {
  const [events, prunes, retired] = [new Listeners<object>(), new Listeners<string>(), [] as string[]]
  const nothing = (): undefined => undefined
  const parts = {
    renewer: {
      issuer: { isSeed: async () => true, inTurn: async () => undefined, signedState: async () => ({}) },
      spreader: { announce: nothing },
    },
    gossip: {
      forget: async (name: string) => retired.push(name),
      onMemberEvent: events.add.bind(events),
      onPrune: prunes.add.bind(prunes),
    },
    calls: { handle: nothing, live: () => [], member: (name: string) => ({ isStopped: name === 'stopped' }) },
    clock: new ManualClock(),
    log: { debug: nothing, info: nothing },
  }
  return { fleet: new LiveFleet(parts as unknown as LiveFleetParts), events, prunes, retired }
}

test('a stopped member is retired when another machine takes its name', async () => {
  const { fleet, retired } = fleetOf()
  for (const name of ['stopped', 'dead']) await fleet.replace(name, 0)
  assert.deepEqual(retired, ['stopped'])
})

test('a name is freed by a prune at this seed, and not by gossip, which any member can forge', async () => {
  const { fleet, events, prunes } = fleetOf()
  const firstPruned = new Promise((notePruned) => fleet.serve({ notePruned } as unknown as MachineNames))
  events.call({ change: 'reaped', member: { name: 'stopped', status: 'left', isStopped: true, changedAt: 0 } })
  events.call({ change: 'reaped', member: { name: 'forged', status: 'left', changedAt: 0 } })
  prunes.call('pruned')
  assert.equal(await firstPruned, 'pruned')
})

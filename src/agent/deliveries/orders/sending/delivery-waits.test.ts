import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../../../system/time/clock.ts'
import { explainDelivery } from './delivery-waits.ts'

test('only a member that answers without a sign of the order is reported as idle', async () => {
  const answers: Record<string, object | undefined> = {
    lost: {},
    fetching: { haveBytes: 0 },
    busy: { waitsFor: 'a hook' },
    silent: undefined,
  }
  const calls = {
    member: () => ({ status: 'alive' }),
    call: async ({ name }: { name: string }) => answers[name],
  }
  const parts = { calls, clock: systemClock, dataPlane: { waitOf: async () => undefined } }
  const open = Object.keys(answers).map((name) => ({ name, state: 'receiving', haveBytes: 1 }))
  const idle: string[] = []
  await explainDelivery(parts as never, { id: 'a', ticket: {} } as never, open as never, new Map(), (name) => idle.push(name))
  assert.deepEqual(idle, ['lost'])
})

/** Sessions that are over before their sockets are open. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DriverOwner } from './driver-owner.ts'
import { Pacer } from './session-pacer.ts'
import { ReceiverDriver } from './receiver-driver.ts'
import { SenderDriver } from './sender-driver.ts'

for (const [what, end] of [
  ['a receiver that is left', (owner: DriverOwner<unknown>) => new ReceiverDriver(owner).leave()],
  ['a sender that is stopped', (owner: DriverOwner<unknown>) => new SenderDriver(owner).stop()],
] as const) {
  void test(`${what} before it is open is over, and says so`, () => {
    const said: unknown[] = []
    end({ pacer: new Pacer({ mayBlock: true }), onEvent: (event) => said.push(event), onEnd: (error) => said.push(error?.code) })
    assert.deepEqual(said, ['cancelled'])
  })
}

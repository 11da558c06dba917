import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '../../cluster/membership/member.ts'
import { OrderGuard } from './order-guard.ts'
import { TrustFixture } from './testing/trust-fixture.ts'

test("the refusal of a plain member's order advises a token that would be accepted", () => {
  const now = 1_700_000_000_000
  const trust = new TrustFixture(now)
  const guardOf = (name: string): OrderGuard =>
    new OrderGuard(trust.material(name, 'node'), { now: () => now, takesFromMembers: () => false })
  const [sender, receiver] = [guardOf('web1'), guardOf('web2')]
  for (const [kind, role] of [
    ['delivery', 'deliver'],
    ['command', 'admin'],
  ] as const) {
    const words = { kind, id: 'app:1', origin: 'web1', name: 'app', dest: '', createDirectories: false }
    const signature = sender.sign(words, { selector: 'all', here: false })
    assert.throws(() => receiver.check(words, signature, { name: 'web2', tags: {}, swarmPort: 1 } as Member), {
      code: 'order-refused',
      advice: new RegExp(`--role ${role}\\.`),
    })
  }
})

import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { ReplyProofs } from '../../cluster/gossip/events/reply-proofs.ts'
import type { ArrivedReply } from '../../cluster/gossip/gossip-protocol.ts'
import { PROTOCOL } from '../../cluster/membership/protocol.ts'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { EventGuard } from '../access/event-guard.ts'
import { TrustFixture } from '../access/testing/trust-fixture.ts'

const QUERY = { name: 'load', payload: Uint8Array.of(1), filters: [], from: 'seed', replyTo: '' }
const UNSIGNED: ArrivedReply = { type: 'response', from: 'web', payload: Uint8Array.of(2) }

function bedOf(t: TestContext) {
  const trust = new TrustFixture(Date.now())
  const guardOf = (name: string): EventGuard =>
    new EventGuard(temporaryDirectory(t), trust.material(name), { now: Date.now, takesFromMembers: () => false })
  const guard = guardOf('seed')
  const asker = new ReplyProofs(guard)
  const signedBy = (name: string, query = QUERY): ArrivedReply => {
    const proofs = new ReplyProofs(guardOf(name))
    proofs.noteQuery(1, query, '7 8')
    return { ...UNSIGNED, proof: { serial: '7 8', bytes: proofs.sign(1, UNSIGNED.type, UNSIGNED.payload)! } }
  }
  /** The number of replies that pass, while gossip gives their member this protocol number. */
  const countOf = async (protocol: number | undefined, ...replies: ArrivedReply[]): Promise<number> => {
    const passed: ArrivedReply[] = []
    const filter = asker.filter(
      QUERY,
      () => protocol,
      (reply) => passed.push(reply),
    )
    for (const reply of replies) filter.take(reply)
    await filter.settled()
    return passed.length
  }
  return { guard, asker, signedBy, countOf }
}

test('a reply counts once, and only if its member has signed it for this query', async (t) => {
  const { signedBy, countOf } = bedOf(t)
  const reply = signedBy('web')
  const forged: ArrivedReply[] = [
    UNSIGNED,
    signedBy('db'),
    signedBy('web', { ...QUERY, name: 'other' }),
    { ...reply, proof: { ...reply.proof!, serial: '9 8' } },
    { ...reply, proof: { serial: '7 8', bytes: Uint8Array.of(1) } },
    { ...reply, payload: Uint8Array.of(3) },
    { ...reply, type: 'outcome' },
  ]
  assert.equal(await countOf(PROTOCOL, ...forged), 0)
  assert.equal(await countOf(PROTOCOL, ...forged, reply, signedBy('web')), 1)
})

test('an older member needs no signature, but one that was newer before has to confirm its age over a link', async (t) => {
  const { guard, asker, countOf } = bedOf(t)
  assert.deepEqual([await countOf(8, UNSIGNED), await countOf(undefined, UNSIGNED)], [1, 0])
  for (const protocol of [PROTOCOL, 8]) asker.noteMember({ name: 'web', protocol })
  assert.equal(await countOf(8, UNSIGNED), 0)
  guard.askIsOld = async () => true
  assert.equal(await countOf(8, UNSIGNED, { ...UNSIGNED, type: 'ack' }), 2)
})

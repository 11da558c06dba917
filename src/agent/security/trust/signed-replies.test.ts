import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { ReplyProofs } from '../../cluster/gossip/events/reply-proofs.ts'
import type { ArrivedReply } from '../../cluster/gossip/gossip-protocol.ts'
import { temporaryDirectory } from '../../transfer/store/testing/store-fixture.ts'
import { EventGuard } from '../access/event-guard.ts'
import { TrustFixture } from '../access/testing/trust-fixture.ts'

const QUERY = { name: 'load', payload: Uint8Array.of(1), filters: [], from: 'seed', replyTo: '' }
const UNSIGNED: ArrivedReply = { type: 'response', from: 'web', payload: Uint8Array.of(2) }

function bedOf(t: TestContext) {
  const trust = new TrustFixture(Date.now())
  const guardOf = (name: string): EventGuard =>
    new EventGuard(temporaryDirectory(t), trust.material(name), { now: Date.now, takesFromMembers: () => false })
  /** The members that cannot sign, and the questions about that. */
  const [unable, asked] = [new Set<string>(), [] as string[]]
  const askIsUnable = async (member: string): Promise<boolean> => asked.push(member) > 0 && unable.has(member)
  const asker = new ReplyProofs(guardOf('seed'), askIsUnable)
  const signedBy = (name: string, query = QUERY, type = UNSIGNED.type): ArrivedReply => {
    const proofs = new ReplyProofs(guardOf(name), askIsUnable)
    proofs.noteQuery(1, query, '7 8')
    return { ...UNSIGNED, type, proof: { serial: '7 8', bytes: proofs.sign(1, type, UNSIGNED.payload)! } }
  }
  /** The number of replies that pass. */
  const countOf = async (...replies: ArrivedReply[]): Promise<number> => {
    const passed: ArrivedReply[] = []
    const filter = asker.filter(QUERY, (reply) => passed.push(reply))
    for (const reply of replies) filter.take(reply)
    await filter.settled()
    return passed.length
  }
  return { unable, asked, asker, signedBy, countOf }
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
    { ...reply, type: 'ack' },
  ]
  assert.equal(await countOf(...forged), 0)
  assert.equal(await countOf(...forged.slice(0, -1), reply, signedBy('web')), 1)
  assert.equal(await countOf(signedBy('web', QUERY, 'ack')), 1)
})

test('an unsigned reply counts only once its member is confirmed as unable to sign, until its record changes', async (t) => {
  const { unable, asked, asker, countOf } = bedOf(t)
  assert.equal(await countOf(UNSIGNED), 0)
  unable.add('web')
  assert.equal(await countOf(UNSIGNED, { ...UNSIGNED, type: 'ack' }), 2)
  assert.deepEqual([await countOf(UNSIGNED), asked.length], [1, 2])
  unable.clear()
  asker.noteChange('web')
  assert.equal(await countOf(UNSIGNED), 0)
})

test('the event loop turns while a burst of replies is checked', async (t) => {
  const { asker, signedBy, countOf } = bedOf(t)
  const counting = countOf(...Array.from({ length: 40 }, (_, index) => ({ ...signedBy(`web${index}`), from: `web${index}` })))
  await new Promise((resolve) => process.nextTick(resolve))
  assert.equal(asker.isChecking, true)
  assert.deepEqual([await counting, asker.isChecking], [40, false])
})

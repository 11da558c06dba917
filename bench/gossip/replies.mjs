/**
 * Measures what the signed replies of N members cost the asker of a secured cluster. The members are only certificates in this process, and
 * their replies come in one burst. Prints a JSON line per query, with CPU times.
 *
 *   node bench/gossip/replies.mjs [N]
 */
import { tmpdir } from 'node:os'
import { setImmediate as turn } from 'node:timers/promises'
import { ReplyProofs } from '../../dist/agent/cluster/gossip/events/reply-proofs.js'
import { EventGuard } from '../../dist/agent/security/access/event-guard.js'
import { TrustFixture } from '../../dist/agent/security/access/testing/trust-fixture.js'

/** A thread's port hands over about this many members' replies in one turn of the event loop. */
const MEMBERS_PER_TURN = 333
const payload = new Uint8Array(0)
const query = { name: 'load', payload, filters: [], from: 'seed', replyTo: '' }
const trust = new TrustFixture(Date.now())
const proofsOf = (name) => new ReplyProofs(new EventGuard(tmpdir(), trust.material(name), { now: Date.now }), async () => false)
const msOf = ({ user, system }) => Math.round((user + system) / 1000)

const members = Array.from({ length: Number(process.argv[2] ?? 10_000) }, (_, index) => {
  const from = `web-${String(index).padStart(5, '0')}`
  const proofs = proofsOf(from)
  proofs.noteQuery(1, query, '1 2')
  return ['ack', 'outcome', 'response'].map((type) => ({
    type,
    from,
    payload,
    proof: { serial: '1 2', bytes: proofs.sign(1, type, payload) },
  }))
})

const asker = proofsOf('seed')
for (const [what, repliesEach] of Object.entries({ 'first query': 3, 'later query': 3, 'later event': 2 })) {
  const [all, main] = [process.cpuUsage(), process.threadCpuUsage()]
  let [counted, longestTurnMs, last] = [0, 0, main]
  const timer = setInterval(() => {
    longestTurnMs = Math.max(longestTurnMs, msOf(process.threadCpuUsage(last)))
    last = process.threadCpuUsage()
  }, 1)
  const filter = asker.filter(query, () => counted++)
  for (const [index, replies] of members.entries()) {
    for (const reply of replies.slice(0, repliesEach)) filter.take(reply)
    if (index % MEMBERS_PER_TURN === 0) await turn()
  }
  await filter.settled()
  clearInterval(timer)
  const times = { cpuMs: msOf(process.cpuUsage(all)), mainThreadMs: msOf(process.threadCpuUsage(main)), longestTurnMs }
  console.log(JSON.stringify({ what, counted, proofBytes: members[0][0].proof.bytes.length, ...times }))
}

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member } from '../../cluster/membership/member.ts'
import type { PortAnswer } from '../../transfer/data-plane/data-plane.ts'
import { examineOwnLink, examineThroughSeeds, withClocks, type OutboundGossip } from './outbound-findings.ts'

const ANSWERED: PortAnswer = { result: 'answered', reason: '' }
const SILENT: PortAnswer = { result: 'silent', reason: 'no answer within 4000 ms' }
const SEED = memberOf('seed', { isSeed: true })

function memberOf(name: string, more: Partial<Member> = {}): Member {
  const ports = { gossipPort: 7946, swarmPort: 7947 }
  return { name, address: '10.0.0.1', ...ports, status: 'alive', tags: {}, incarnation: 1, protocol: 99, isSeed: false, ...more }
}

function outboundOf(name: string, site: string, status: Member['status'] = 'alive'): Member {
  return memberOf(name, { status, outbound: { seed: 'seed', site, seenAddress: '203.0.113.1' } })
}

/** The first member is the node itself. */
function gossipOf(members: Member[], linkProblem?: string): OutboundGossip {
  return { self: members[0]!, members: () => members, goneForMs: () => 120_000, linkProblem }
}

async function examine(gossip: OutboundGossip, answer: PortAnswer = ANSWERED, target?: Member) {
  const called: string[] = []
  const call = ({ name }: Member): Promise<PortAnswer> => Promise.resolve(answer).finally(() => called.push(name))
  const report = await examineThroughSeeds(gossip, target, call)
  return { ...report, called, findings: report.examined.flatMap(({ findings }) => findings) }
}

test('a node that gossips calls the live outbound members, and lists the dead ones first', async () => {
  const members = [SEED, memberOf('plain'), outboundOf('on', 'a'), outboundOf('off', 'b', 'dead'), outboundOf('retired', 'b', 'left')]
  const { examined, called } = await examine(gossipOf(members))
  assert.deepEqual(
    examined.map(({ name, status, findings }) => `${name} ${status} ${findings.length}`),
    ['off failed 1', 'on alive 0'],
  )
  assert.deepEqual(called, ['on', 'on'])
})

test('an outbound member that was stopped is not well', async () => {
  const stopped: Member = { ...outboundOf('till', 'a', 'left'), isStopped: true }
  const { findings } = await examine(gossipOf([SEED, stopped]), ANSWERED, stopped)
  assert.match(findings[0]!.sentence, /^till was stopped 2.* ago, and gets no delivery/)
})

test('a member that answers only small calls is not well', async () => {
  const call = (_member: Member, bytes = 0) => Promise.resolve(bytes > 1400 ? SILENT : ANSWERED)
  const { examined } = await examineThroughSeeds(gossipOf([SEED, outboundOf('on', 'a')]), undefined, call)
  assert.deepEqual(
    examined[0]!.findings.map(({ code }) => code),
    ['large-packets-lost'],
  )
})

test('when an outbound member is dead, the others at its site show whether the machine or the line is at fault', async () => {
  const off = outboundOf('off', 'a', 'dead')
  const findingWith = async (other: Member) => (await examine(gossipOf([SEED, off, other]), ANSWERED, off)).findings[0]!
  assert.match((await findingWith(outboundOf('other', 'b'))).sentence, /It is off, or its line is down/)
  assert.match((await findingWith(outboundOf('other', 'a', 'dead'))).sentence, /line or power may be down/)
  const { sentence, evidence } = await findingWith(outboundOf('other', 'a'))
  assert.match(sentence, /line works/)
  assert.match(evidence.join('\n'), /dead for 2.*\n.*from 203\.0\.113\.1 to the seed seed\n.*1 of 1/)
})

test('a report has 64 members at the most, and counts the others', async () => {
  const many = Array.from({ length: 70 }, (_, at) => outboundOf(`n${at}`, 'a', at === 69 ? 'dead' : 'alive'))
  const { examined, skipped, called } = await examine(gossipOf([SEED, ...many]))
  assert.deepEqual([examined.length, examined[0]!.name, skipped, new Set(called).size], [64, 'n69', 6, 63])
})

test('an outbound member calls the seeds, and names its own seed if one is silent', async () => {
  const members = [outboundOf('self', 'a'), memberOf('far', { isSeed: true }), memberOf('plain'), outboundOf('other', 'a')]
  const { called, findings } = await examine(gossipOf(members), SILENT)
  assert.deepEqual(called, ['far'])
  assert.match(findings[0]!.sentence, /far cannot be reached through this member's seed, seed/)
  assert.deepEqual(findings[0]!.evidence, [SILENT.reason])
  assert.deepEqual(examineOwnLink(gossipOf(members)).findings, [])
})

test('an outbound member without a standing link calls nobody, and reports only the missing link', async () => {
  const gossip = gossipOf([outboundOf('self', 'a'), SEED], 'the proxy refuses')
  const own = examineOwnLink(gossip).findings
  assert.deepEqual(
    own.map(({ code, evidence }) => [code, evidence]),
    [['outbound-unlinked', ['the proxy refuses']]],
  )
  assert.deepEqual((await examine(gossip)).examined, [])
  const { called, findings } = await examine(gossip, ANSWERED, SEED)
  assert.deepEqual([called, findings], [[], own])
})

test('a wrong clock that a member has reported comes before its other findings', async () => {
  const { examined } = await examine(gossipOf([SEED, outboundOf('on', 'a'), outboundOf('off', 'b', 'dead')]))
  const [off, on] = withClocks(examined, [{ name: 'on' }, { name: 'off', clockAheadMs: -400 * 86_400_000 }])
  assert.deepEqual([off!.findings.map(({ code }) => code), on!.findings], [['clock-wrong', 'outbound-unlinked'], []])
  assert.equal(off!.findings[0]!.sentence, 'The clock of off was 400 days behind at its last report.')
})

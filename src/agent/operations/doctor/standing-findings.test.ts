import assert from 'node:assert/strict'
import test from 'node:test'
import { fail } from '../../../system/errors.ts'
import type { Finding, FindingCode } from '../../cluster/gossip/examination/findings.ts'
import type { Introduction } from '../../credentials/certificates/join-client.ts'
import type { FullExamination, FullReport, PortTrial } from './report.ts'
import { withStanding } from './standing-findings.ts'

const DAY_MS = 86_400_000
const OPEN: PortTrial = { port: 7947, to: { result: 'answered', reason: '' }, from: { result: 'answered', reason: '' } }
const CLOSED: PortTrial = { port: 7947, to: { result: 'closed', reason: '' }, from: { result: 'closed', reason: '' } }
const OUTWARDS: PortTrial = { ...OPEN, from: { result: 'unreachable', reason: '' } }

function symptom(code: FindingCode): Finding {
  return { code, severity: 'problem', sentence: '', evidence: [], advice: 'Look at gossip-key-file, and for a proxy.' }
}

function member(name: string, deliveries: PortTrial, ...codes: FindingCode[]): FullExamination {
  return { name, address: '', status: 'alive', findings: codes.map(symptom), deliveries }
}

function met(name: string, more: Partial<Introduction> = {}): Introduction {
  return { name, aheadMs: 20, seenAddress: '10.0.0.1', ...more }
}

/** The report of the node `a`. It knows that `old` was revoked. */
function judged(members: readonly FullExamination[], introductions: readonly Introduction[]): FullReport {
  const examined = [{ name: 'a', address: '', status: 'self', findings: [] } as const, ...members]
  const report = { node: 'a', examined, skipped: 0, multicast: undefined, links: [], receivers: [] }
  return withStanding(report, { introductions, addresses: ['10.0.0.1'], revokedNames: new Map([['old', 1]]) })
}

const revoked = (name: string) => fail('certificate-revoked', { name })
const FOREIGN = fail('certificate-foreign', { name: 'a' })
const BOTH_CLOSED = ['b', 'c'].map((name) => member(name, CLOSED, 'deliveries-blocked-to'))
const BOTH_OPEN = ['b', 'c'].map((name) => member(name, OPEN))
const both = (more: Partial<Introduction>): Introduction[] => [met('b', more), met('c', more)]

const CASES: Record<string, [FullReport, string]> = {
  'all is well': [judged(BOTH_OPEN, both({})), 'a; b; c'],
  'this node was revoked, and one member knows': [judged(BOTH_CLOSED, [met('b'), met('c', { ownFault: revoked('a') })]), 'a revoked'],
  'this node was revoked, and lists no members': [judged([], [met('b', { ownFault: revoked('a') })]), 'a revoked'],
  'a member was revoked': [judged([member('b', CLOSED, 'wrong-key')], [met('b', { itsFault: revoked('b') })]), 'a; b revoked'],
  'a revoked name is no longer listed': [judged([member('old', OPEN, 'name-unknown')], []), 'a; old revoked'],
  'a revoked name has joined again': [judged([member('old', OPEN)], [met('old')]), 'a; old'],
  'no member accepts this certificate': [judged(BOTH_CLOSED, both({ ownFault: FOREIGN })), 'a certificate-refused'],
  'one member does not accept it': [judged(BOTH_OPEN, [met('b', { ownFault: FOREIGN }), met('c')]), 'a; b; c'],
  'this clock is wrong, and links are refused': [judged(BOTH_CLOSED, both({ aheadMs: DAY_MS })), 'a clock-wrong'],
  'this clock is wrong, and links still work': [judged(BOTH_OPEN, both({ aheadMs: -DAY_MS })), 'a clock-wrong; b; c'],
  "a member's clock is wrong": [
    judged([BOTH_CLOSED[0]!, BOTH_OPEN[1]!], [met('b', { aheadMs: -DAY_MS }), met('c')]),
    'a; b clock-wrong; c',
  ],
  'clocks differ by minutes': [judged(BOTH_OPEN, both({ aheadMs: 300_000 })), 'a; b; c'],
  'this node is behind NAT': [judged([member('b', OUTWARDS, 'udp-blocked')], both({ seenAddress: '203.0.113.9' })), 'a behind-nat'],
  'its ports are forwarded': [judged(BOTH_OPEN, both({ seenAddress: '203.0.113.9' })), 'a; b; c'],
}

for (const [title, [{ examined }, expected]] of Object.entries(CASES)) {
  test(`${title}: ${expected}`, () => {
    assert.equal(examined.map(({ name, findings }) => [name, ...findings.map(({ code }) => code)].join(' ')).join('; '), expected)
    assert.doesNotMatch(JSON.stringify(examined), /gossip-key-file|proxy/)
  })
}

test('a clock is called wrong only if two others agree', () => {
  const sentence = (...introductions: Introduction[]): string => judged(BOTH_OPEN, introductions).examined[1]!.findings[0]!.sentence
  assert.match(sentence(met('b', { aheadMs: DAY_MS }), met('c')), /^The clock of b is wrong: it is .* ahead/)
  assert.match(sentence(met('b', { aheadMs: DAY_MS })), /^The clock of b or of a is wrong/)
})

test('in a secured cluster, another gossip key is not fixed by hand', () => {
  const { examined } = judged([member('b', OPEN, 'wrong-key')], [])
  assert.match(examined[1]!.findings[0]!.advice, /^Run polycast doctor on that machine/)
})

import assert from 'node:assert/strict'
import test from 'node:test'
import { fail, type PolycastError } from '../../../system/errors.ts'
import type { LinkRate, PortAnswer } from '../../transfer/data-plane/data-plane.ts'
import type { QueryReply } from '../../cluster/gossip/events/roll-call.ts'
import type { IncomingQuery, QueryOptions } from '../../cluster/gossip/gossip.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { Doctor } from './doctor.ts'
import { decodeReply, encodeQuestion, encodeReply } from './consultation.ts'
import type { DoctorReport } from '../../cluster/gossip/examination/findings.ts'

const ANSWERED: PortAnswer = { result: 'answered', reason: '' }
const SILENT: PortAnswer = { result: 'silent', reason: 'no answer within 4000 ms' }
const OLD_REPORT = Buffer.from('{"heardAgoMs":3,"heldUps":[],"healthScore":0}')

function memberOf(name: string, at: number): Member {
  const address = `10.0.0.${at + 1}`
  return { name, address, gossipPort: 7946, swarmPort: 7947, status: 'alive', tags: {}, incarnation: 1, protocol: 0, isSeed: false }
}

/** A fake cluster, as seen by the doctor of its first member. */
class Ward {
  readonly members: Member[]
  readonly doctor: Doctor
  /** By member: how its port answers this node, and its reply about this node's port. */
  readonly ports = new Map<string, PortAnswer>()
  readonly replies = new Map<string, Uint8Array>()
  /** The link rates of this node. */
  rates: LinkRate[] = []
  /** The replies of other members about their links to the target. */
  readonly told = new Map<string, Uint8Array>()
  /** The reason why this node's thread for transfers cannot start. */
  failure: Error | undefined
  fullDisk: { path: string; freeBytes: number } | undefined
  diskFault: string | undefined
  reachProblem: PolycastError | undefined
  readonly tried: string[] = []
  readonly asked: string[][] = []
  readonly responses: { id: number; payload: Uint8Array }[] = []
  findings: DoctorReport['examined'][number]['findings'] = []
  readonly consult = (query: IncomingQuery): void => void this.doctor.answer(query)

  constructor(names: readonly string[]) {
    this.members = names.map(memberOf)
    const self = this.members[0]!
    this.doctor = new Doctor(
      {
        self,
        members: () => this.members,
        goneForMs: () => 0,
        linkProblem: undefined,
        doctor: () => Promise.resolve(this.#report(self)),
        query: (_name, _payload, options, onReply, signal) => this.#query(options, onReply, signal),
        respond: async (id, payload) => void this.responses.push({ id, payload }),
      },
      {
        swarmPort: 7947,
        awake: () => (this.failure === undefined ? Promise.resolve() : Promise.reject(this.failure)),
        linkRates: () => Promise.resolve(this.rates),
        transferFacts: () => Promise.resolve([]),
        tryPort: async (address, name) => {
          this.tried.push(`${name} ${address}`)
          return this.ports.get(name) ?? ANSWERED
        },
      },
      {
        blockages: () => [],
        fullDisk: () => Promise.resolve(this.fullDisk),
        diskFault: () => Promise.resolve(this.diskFault),
        reachProblem: () => this.reachProblem,
      },
    )
  }

  #report(self: Member): DoctorReport {
    const examined = this.members.map(({ name, address }) => {
      const status = name === self.name ? 'self' : 'alive'
      return { name, address: `${address}:7946`, status, findings: status === 'self' ? [] : this.findings } as const
    })
    return { node: self.name, examined, skipped: 0, multicast: undefined }
  }

  async #query(
    { filters = [] }: QueryOptions,
    onReply: (reply: QueryReply) => void,
    signal?: AbortSignal,
  ): Promise<{ acks: 0; responses: 0 }> {
    if (filters.length === 0) {
      for (const [from, payload] of this.told) onReply({ type: 'response', from, payload })
      return { acks: 0, responses: 0 }
    }
    const nodes = filters.flatMap((filter) => (filter.type === 'nodes' ? filter.nodes : []))
    this.asked.push(nodes)
    for (const from of nodes) {
      const payload = this.replies.get(from) ?? encodeReply({ port: ANSWERED })
      if (payload.length > 0) onReply({ type: 'response', from, payload })
    }
    const isSilent = nodes.some((name) => this.replies.get(name)?.length === 0)
    assert.equal(signal?.aborted, !isSilent, 'once all have answered, nothing more is waited for')
    return { acks: 0, responses: 0 }
  }
}

test('a member whose port is closed is not well, though gossip reaches it', async () => {
  const ward = new Ward(['deploy1', 'web1', 'web4'])
  ward.ports.set('web4', SILENT)
  const { examined } = await ward.doctor.examine()
  assert.deepEqual(
    examined.map(({ name, findings }) => [name, ...findings.map(({ code }) => code)]),
    [['deploy1'], ['web1'], ['web4', 'deliveries-blocked-to']],
  )
  assert.deepEqual(ward.tried, ['web1 10.0.0.2:7947', 'web4 10.0.0.3:7947'])
  assert.deepEqual(examined[2]!.deliveries, { port: 7947, to: SILENT, from: ANSWERED })
})

test('when gossip still lists a member that has become outbound, that member is not asked to try the port of this node', async () => {
  const ward = new Ward(['s1', 'web1', 'till1'])
  ward.members[2] = { ...ward.members[2]!, outbound: { seed: 's1', site: 'shop', seenAddress: '203.0.113.7' } }
  await ward.doctor.examine()
  assert.deepEqual(ward.asked, [['web1']])
})

test('a node that lists nobody is not well if its agent has found that no seed can dial it', async () => {
  const ward = new Ward(['kiosk'])
  ward.reachProblem = fail('members-not-met', { name: 'kiosk', gossipPort: 7946, reason: 'hq has not heard of it' })
  const [finding] = (await ward.doctor.examine()).examined[0]!.findings
  assert.deepEqual([finding?.code, finding?.severity, finding?.sentence], ['inbound-blocked', 'problem', ward.reachProblem.message])
})

test('when a member was held up earlier, the doctor still reports that no seed can dial this node', async () => {
  const ward = new Ward(['kiosk', 'neighbour'])
  ward.findings = [{ code: 'member-held-up', severity: 'problem', sentence: '', evidence: [], advice: '' }]
  ward.reachProblem = fail('members-not-met', { name: 'kiosk', gossipPort: 7946, reason: 'hq has not heard of it' })
  const { examined } = await ward.doctor.examine()
  assert.deepEqual(
    examined.map(({ findings }) => findings.map(({ code }) => code)),
    [['inbound-blocked'], ['member-held-up']],
  )
})

test('when a member is too old to ask or does not answer, it counts as well, and the result is unknown', async () => {
  const ward = new Ward(['deploy1', 'old', 'busy'])
  ward.replies.set('old', OLD_REPORT).set('busy', new Uint8Array(0))
  const { examined } = await ward.doctor.examine()
  assert.deepEqual(
    examined.flatMap(({ findings }) => findings),
    [],
  )
  const from = examined.slice(1).map(({ deliveries }) => deliveries!.from)
  assert.deepEqual(
    from.map(({ result }) => result),
    ['unknown', 'unknown'],
  )
  assert.match(from[0]!.reason, /version/)
})

test('a node that no member can reach gets a single finding', async () => {
  const ward = new Ward(['deploy1', 'web1', 'web2'])
  for (const name of ['web1', 'web2']) ward.replies.set(name, encodeReply({ port: SILENT }))
  const { examined } = await ward.doctor.examine()
  assert.deepEqual(
    examined.map(({ name, findings }) => [name, ...findings.map(({ code }) => code)]),
    [['deploy1', 'deliveries-blocked-from'], ['web1'], ['web2']],
  )
  const { severity, sentence, evidence, advice } = examined[0]!.findings[0]!
  assert.deepEqual([severity, evidence], ['problem', [`from web1: ${SILENT.reason}`, `from web2: ${SILENT.reason}`]])
  assert.match(sentence, /^deploy1 answers none of the 2 members that were asked at TCP port 7947/)
  assert.match(advice, /^Allow TCP port 7947 to 10\.0\.0\.1:7947 in the firewall of deploy1/)
})

test('when gossip finds the path to a member blocked, its port for deliveries is not tried', async () => {
  const ward = new Ward(['deploy1', 'web1'])
  ward.findings = [{ code: 'path-blocked', severity: 'problem', sentence: '', evidence: [], advice: '' }]
  const { examined } = await ward.doctor.examine()
  assert.deepEqual([ward.tried, examined[1]!.findings.length], [[], 1])
})

test('many members are asked by as many queries as their names need', async () => {
  const names = Array.from({ length: 64 }, (_, k) => `a-rather-long-name-of-a-machine-${k}`)
  const ward = new Ward(['deploy1', ...names])
  await ward.doctor.examine()
  assert.deepEqual(ward.asked.flat(), names)
  assert.ok(ward.asked.length > 1 && ward.asked.every((nodes) => nodes.join('').length < 700))
})

test('when a member asks for a port check, the node connects only to that member', async () => {
  const ward = new Ward(['web4', 'deploy1'])
  ward.ports.set('deploy1', { result: 'refused', reason: 'x'.repeat(2000) })
  const query = { name: '', payload: encodeQuestion({ port: true }), time: 1, deadlineAt: 0 }
  ward.consult({ ...query, id: 7, from: 'deploy1' })
  ward.consult({ ...query, id: 8, from: 'deploy1' })
  ward.consult({ ...query, id: 9, from: 'a stranger' })
  await new Promise(setImmediate)
  assert.deepEqual(ward.tried, ['deploy1 10.0.0.2:7947'])
  assert.deepEqual(
    ward.responses.map(({ id }) => id),
    [7, 8],
  )
  assert.equal(decodeReply(ward.responses[0]!.payload).port?.result, 'refused')
  assert.ok(ward.responses[0]!.payload.length < 300)
})

test('a slow link is reported, whichever member sent over it', async () => {
  const ward = new Ward(['deploy1', 'web1', 'web2'])
  const rate = { bytes: 5_000_000, agoMs: 1000 }
  ward.rates = [{ member: 'web1', bytesPerSec: 20_000_000, bytes: 5_000_000, at: Date.now() }]
  const slow = { ...rate, member: 'web2', bytesPerSec: 500_000 }
  ward.replies.set('web1', encodeReply({ port: ANSWERED, links: [slow, { ...rate, member: 'deploy1', bytesPerSec: 9_000_000 }] }))
  const pairs = async (target?: string): Promise<string[]> =>
    (await ward.doctor.examine(target)).links.map(({ from, to, bytesPerSec }) => `${from} ${to} ${bytesPerSec}`)
  assert.deepEqual(await pairs(), ['web1 web2 500000', 'web1 deploy1 9000000', 'deploy1 web1 20000000'])
  ward.members.splice(1, 1)
  ward.told.set('web1', encodeReply({ links: [slow] })).set('old', OLD_REPORT)
  assert.deepEqual(await pairs('web2'), ['web1 web2 500000'], 'this node has sent it nothing')
})

test('a receiver with one sender is named if the origin says that multicast left it behind', async () => {
  const ward = new Ward(['deploy1', 'origin', 'web1', 'web2'])
  const slow = { member: 'web2', bytesPerSec: 1_200_000, bytes: 6_000_000, agoMs: 1000 }
  const codes = async (): Promise<string[]> =>
    (await ward.doctor.examine()).examined.flatMap(({ name, findings }) => findings.map(({ code }) => `${name} ${code}`))
  ward.replies.set('web1', encodeReply({ port: ANSWERED, links: [slow] }))
  assert.deepEqual(await codes(), [])
  ward.replies.set('origin', encodeReply({ port: ANSWERED, outpaced: ['web2', 'x'.repeat(250)] }))
  assert.deepEqual(await codes(), ['web2 link-slow'])
})

test('a link is not called slow if its receiver has yielded meanwhile', async () => {
  const ward = new Ward(['deploy1', 'web1', 'web2'])
  const links = [{ member: 'web2', bytesPerSec: 1_200_000, bytes: 6_000_000, agoMs: 1000 }]
  ward.replies.set('web1', encodeReply({ port: ANSWERED, links, outpaced: ['web2'] }))
  const codesAfter = async (yieldedAgoMs: number): Promise<string[]> => {
    ward.replies.set('web2', encodeReply({ port: ANSWERED, yieldedAgoMs }))
    return (await ward.doctor.examine()).examined.flatMap(({ findings }) => findings.map(({ code }) => code))
  }
  assert.deepEqual([await codesAfter(1000), await codesAfter(600_000)], [[], ['link-slow']])
})

test('a machine with many busy links is still judged by its fastest one', async () => {
  const names = Array.from({ length: 60 }, (_, k) => `m${k}`)
  const ward = new Ward(['deploy1', ...names])
  for (const [at, name] of names.entries()) {
    const links = [1, 2, 3, 4, 5, 6].map((k) => {
      const member = names[(at + k) % names.length]!
      // One link to m0 was slow; its other links were the fastest of all.
      const bytesPerSec = member !== 'm0' ? 5_000_000 + 100_000 * k : k === 1 ? 500_000 : 9_000_000
      return { member, bytesPerSec, bytes: bytesPerSec, agoMs: 1000 }
    })
    ward.replies.set(name, encodeReply({ port: ANSWERED, links }))
  }
  const { examined, receivers } = await ward.doctor.examine()
  assert.deepEqual(
    examined.flatMap(({ name, findings }) => findings.map(({ code }) => `${name} ${code}`)),
    [],
  )
  assert.ok(receivers.find(({ name }) => name === 'm0')!.bytesPerSec >= 9_000_000)
})

test('a reply lists the link to the asker first, and then as many of the slowest links as fit', async () => {
  const ward = new Ward(['web1', 'deploy1'])
  ward.rates = Array.from({ length: 500 }, (_, k) => ({ member: `m${k}`, bytesPerSec: 10_000 - k, bytes: 1_000_000, at: Date.now() }))
  ward.rates.push({ member: 'deploy1', bytesPerSec: 1_000_000, bytes: 1_000_000, at: Date.now() })
  const query = { name: '', time: 1, deadlineAt: 0, from: 'deploy1' }
  ward.consult({ ...query, id: 1, payload: encodeQuestion({ links: true }) })
  ward.consult({ ...query, id: 2, payload: encodeQuestion({ links: 'm7' }) })
  ward.consult({ ...query, id: 3, payload: encodeQuestion({ links: 'nobody' }) })
  ward.consult({ ...query, id: 4, payload: Buffer.from('{"links":7}') })
  await new Promise(setImmediate)
  assert.deepEqual(
    ward.responses.map(({ id }) => id),
    [1, 2],
    'who has nothing to tell says nothing',
  )
  const told = decodeReply(ward.responses[0]!.payload).links!.map(({ member }) => member)
  assert.deepEqual(told.slice(0, 3), ['deploy1', 'm499', 'm498'])
  assert.ok(told.length >= 5 && ward.responses[0]!.payload.length <= 700)
  assert.deepEqual(
    decodeReply(ward.responses[1]!.payload)
      .links!.map(({ member }) => member)
      .slice(0, 2),
    ['m7', 'm499'],
  )
})

test('when the thread for transfers cannot start, both the local doctor and that of another member report it', async () => {
  const ward = new Ward(['web1', 'deploy1'])
  ward.failure = fail('too-many-open-files', { reason: 'EMFILE', path: 'the start of a thread' })
  const findingsOf = async ({ doctor }: Ward): Promise<string> =>
    (await doctor.examine()).examined.flatMap(({ findings }) => findings.map(({ code, sentence }) => `${code}: ${sentence}`)).join()
  const expected = `transfers-down: web1 can neither send nor receive. ${ward.failure.message}`
  assert.equal(await findingsOf(ward), expected)

  await ward.doctor.answer({ name: '', time: 1, deadlineAt: 0, from: 'deploy1', id: 1, payload: encodeQuestion({ port: true }) })
  const asker = new Ward(['deploy1', 'web1'])
  asker.ports.set('web1', { result: 'closed', reason: 'it has closed the connection' })
  asker.replies.set('web1', ward.responses[0]!.payload)
  assert.equal(await findingsOf(asker), expected)
})

test('when a data directory is read-only, both the local doctor and that of another member report it', async () => {
  const [ward, asker] = [new Ward(['web1', 'deploy1']), new Ward(['deploy1', 'web1'])]
  ward.diskFault = 'EROFS'
  await ward.doctor.answer({ name: '', time: 1, deadlineAt: 0, from: 'deploy1', id: 1, payload: encodeQuestion({ port: true }) })
  asker.replies.set('web1', ward.responses[0]!.payload)
  for (const { doctor } of [ward, asker]) {
    const found = (await doctor.examine()).examined.flatMap(({ name, findings }) => findings.map(({ code }) => [name, code]))
    assert.deepEqual(found, [['web1', 'data-dir-unwritable']])
  }
})

test('when a disk is full, both the local doctor and that of another member report it', async () => {
  const [ward, asker] = [new Ward(['web1', 'deploy1']), new Ward(['deploy1', 'web1'])]
  ward.fullDisk = { path: '/srv', freeBytes: 0 }
  await ward.doctor.answer({ name: '', time: 1, deadlineAt: 0, from: 'deploy1', id: 1, payload: encodeQuestion({ port: true }) })
  asker.replies.set('web1', ward.responses[0]!.payload)
  for (const { doctor } of [ward, asker]) {
    const found = (await doctor.examine()).examined.flatMap(({ name, findings }) =>
      findings.map(({ code, evidence }) => [name, code, ...evidence]),
    )
    assert.deepEqual(found, [['web1', 'disk-full', '/srv has 0 B free']])
  }
})

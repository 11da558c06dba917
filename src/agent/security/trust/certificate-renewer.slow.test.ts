/** Spreads changes of a cluster through many members. Their calls to each other are plain function calls here. */
import assert from 'node:assert/strict'
import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TestContext } from 'node:test'
import { fail } from '../../../system/errors.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Member } from '../../cluster/membership/member.ts'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import type { Records } from '../../cluster/records/records.ts'
import { makeAuthority } from '../../credentials/certificates/certificates.ts'
import { readState, signState } from '../../credentials/certificates/cluster-state.ts'
import type { ClusterState } from '../../credentials/certificates/cluster-state.ts'
import { beginCluster } from './secure-node.ts'
import { fakeFleet } from './testing/fake-fleet.ts'
import { Tokens } from './tokens.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { CertificateRenewer } from './certificate-renewer.ts'
import { TrustOffice } from './trust-office.ts'
import type { GossipMember } from '../../cluster/gossip/gossip-schemas.ts'

type Handler = (params: unknown) => Promise<unknown>

class Members {
  readonly renewers: Map<string, CertificateRenewer> = new Map()
  readonly handlers: Map<string, Handler> = new Map()
  /** The number of calls that each member received. */
  readonly calls: Map<string, number> = new Map()
  readonly down: Set<string> = new Set()
  readonly #directory: string
  readonly #members: readonly Member[]
  readonly #records: Records

  private constructor(directory: string, names: readonly string[], records: Records) {
    this.#records = records
    this.#directory = directory
    this.#members = names.map((name, index) => ({
      ...{
        name,
        address: `10.0.0.${index}`,
        gossipPort: 1,
        swarmPort: 2,
        status: 'alive',
        tags: {},
        incarnation: 1,
        protocol: 8,
        isSeed: index === 0,
      },
    }))
  }

  /** The first member is a seed. The others get copies of its files, without its secrets. */
  static async open(t: TestContext, names: readonly string[]): Promise<Members> {
    const directory = await mkdtemp(join(tmpdir(), 'polycast-renewers-'))
    t.after(() => rm(directory, { recursive: true }))
    const members = new Members(directory, names, (await RecordBed.open(t, ['s'])).of('s'))
    const [seed = '', ...others] = names
    await beginCluster(join(directory, seed), seed, { host: '10.0.0.0', gossipPort: 1, swarmPort: 2 })
    const filter = (path: string): boolean => !/authority\.key$|tokens$|names$/.test(path)
    await Promise.all(others.map((name) => cp(join(directory, seed), join(directory, name), { recursive: true, filter })))
    for (const member of members.#members) members.#start(member)
    return members
  }

  state(name: string): Promise<ClusterState> {
    return readState(new TrustFiles(join(this.#directory, name)))
  }

  office(name: string): TrustOffice {
    const gossipMembers = (): GossipMember[] =>
      this.#members.map((one) => ({ ...one, isPolycast: one.name !== 'serf', status: 'alive' }) as unknown as GossipMember)
    const gossip = {
      self: this.#members[0]!,
      members: () => [...this.#members],
      gossipMembers,
      forget: async () => undefined,
      retag: async () => undefined,
    }
    const renewer = this.renewers.get(name)!
    return new TrustOffice(renewer, new Tokens(this.#records, renewer.issuer, fakeFleet(renewer.issuer, name)), gossip, 2)
  }

  #start(self: Member): void {
    const renewer = new CertificateRenewer({
      dataDirectory: join(this.#directory, self.name),
      gossip: {
        self,
        members: () => [...this.#members],
        forget: async () => undefined,
        replaceKeys: async () => undefined,
        onMemberEvent: () => () => undefined,
      },
      dataPlane: { swarmPort: 2, setTrust: async () => undefined },
      calls: {
        call: async ({ name: member }, call, params) => {
          this.calls.set(member, (this.calls.get(member) ?? 0) + 1)
          if (this.down.has(member)) throw fail('member-unreachable', { address: member, reason: 'it is down' })
          return call.result.parse(
            await this.handlers.get(`${member} ${call.name}`)!(call.params.parse(JSON.parse(JSON.stringify(params)))),
          )
        },
        handle: (call, handler) => void this.handlers.set(`${self.name} ${call.name}`, handler as Handler),
      },
      clock: new ManualClock(Date.now()),
      log: { debug: () => undefined, info: () => undefined, warn: () => undefined },
      onMaterial: () => undefined,
      onSeedRole: async () => undefined,
      api: () => ({ names: [] }),
    })
    this.renewers.set(self.name, renewer)
    renewer.serve()
  }
}

test('a revocation reaches all members that live, by way of each other, and never the one that is shut out', async (t) => {
  const names = ['s', ...Array.from({ length: 40 }, (_, index) => `n${index}`), 'serf']
  const members = await Members.open(t, names)
  for (const name of ['n1', 'n20']) members.down.add(name)
  const before = await members.state('s')
  const revoked = await members.office('s').revoke('n7')
  assert.deepEqual([revoked.missing.toSorted(), revoked.serf], [['n1', 'n20'], ['serf']])
  const after = await members.state('s')
  assert.equal(after.gossipKeys.length, 1)
  assert.notDeepEqual(after.gossipKeys, before.gossipKeys)
  for (const name of names.slice(1, -1)) {
    const isTold = !['n1', 'n20', 'n7'].includes(name)
    assert.deepEqual(await members.state(name), isTold ? after : before, name)
    if (isTold) assert.equal(members.calls.get(name), 2, `${name} is told of both steps, once each`)
  }
  assert.equal(members.calls.get('n7'), undefined)
  await assert.rejects(members.office('s').forgetAuthorities(), /it issued the certificates of n1, n20\./)
})

test('members take changes from whoever has them, and only those that an authority of theirs has signed', async (t) => {
  const members = await Members.open(t, ['s', 'n1'])
  const before = await members.state('n1')
  const tell = (state: unknown): Promise<unknown> => members.handlers.get('n1 trust.tell')!({ state, names: [] })
  const later = { ...before, changedAt: before.changedAt + 1, gossipKeys: [Buffer.alloc(32).toString('base64')] }
  const stranger = makeAuthority(Date.now())
  await assert.rejects(tell(signState(later, stranger.key)), /not issued by this cluster/)
  await assert.rejects(tell(signState({ ...later, authorities: [stranger.certificate], bridges: [stranger.certificate] }, stranger.key)))
  const { key } = await members.renewers.get('s')!.issuer.authority()
  const signed = signState(later, key)
  await assert.rejects(tell({ ...signed, state: signed.state.replace('"changedAt":', '"changedAt":9') }))
  assert.deepEqual(await members.state('n1'), before)
  await tell(signed)
  assert.deepEqual(await members.state('n1'), later)
  await tell(signState(before, key))
  assert.deepEqual(await members.state('n1'), later, 'an earlier one changes nothing')
})

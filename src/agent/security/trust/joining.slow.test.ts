/** Machines and seeds over real connections on loopback, each with files of its own. */
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TestContext } from 'node:test'
import { TLSSocket } from 'node:tls'
import { isPolycastError } from '../../../system/errors.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import type { Gossip } from '../../cluster/gossip/gossip.ts'
import { RecordBed } from '../../cluster/records/testing/record-bed.ts'
import type { Records } from '../../cluster/records/records.ts'
import { issue, makeAuthority, makeKey } from '../../credentials/certificates/certificates.ts'
import { adoptState, readState, withoutKeys } from '../../credentials/certificates/cluster-state.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import type { Application } from '../../credentials/certificates/issuer.ts'
import { requestRenewal } from '../../credentials/certificates/join-client.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { JOIN_PROTOCOL } from '../../credentials/certificates/join-protocol.ts'
import { serveJoin } from '../../credentials/certificates/join-server.ts'
import type { Identity, TrustMaterial } from '../../credentials/certificates/material.ts'
import { fixedTags, ownLimits, PeerCheck } from '../../credentials/certificates/peer-check.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { revocation } from '../../credentials/certificates/revocations.ts'
import { catchUp } from '../../operations/backup/catch-up.ts'
import { STARTING_MS } from './machine-names.ts'
import { beginCluster, invite, joinCluster, keepEnrolment } from './secure-node.ts'
import type { Invitation } from './secure-node.ts'
import { testRenewer } from './testing/test-office.ts'
import { fakeFleet } from './testing/fake-fleet.ts'
import { Tokens } from './tokens.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { TrustOffice } from './trust-office.ts'

const DAY_MS = 86_400_000

/** The first seed of a cluster. Its clock may be wrong, and `heard` collects everything that it receives. */
class Seed {
  readonly dataDirectory: string
  readonly issuer: Issuer
  readonly tokens: Tokens
  recordsPath = ''
  clockAheadMs = 0
  heard = ''
  /** The number of upcoming connections to reset, as a load balancer does when it has chosen a dead seed. */
  resetCount = 0
  place: SwarmPlace = { host: '127.0.0.1', port: 0 }

  private constructor(dataDirectory: string, records: Records) {
    this.dataDirectory = dataDirectory
    this.issuer = new Issuer(dataDirectory, () => this.now())
    this.tokens = new Tokens(records, this.issuer, fakeFleet(this.issuer, 's'), () => this.now())
  }

  static async start(t: TestContext, directory: string, name: string = 's'): Promise<Seed> {
    const bed = await RecordBed.open(t, ['s'], true)
    const seed = new Seed(join(directory, name), bed.of('s'))
    seed.recordsPath = bed.path('s')
    // A machine that has joined already only answers, as any member does.
    if ((await readMaterial(seed.dataDirectory)) === undefined)
      await beginCluster(seed.dataDirectory, name, { host: '127.0.0.1', gossipPort: 7, swarmPort: 8 })
    const secureContext = new PeerCheck((await readMaterial(seed.dataDirectory))!).context()
    const server = createServer((raw) => {
      if (seed.resetCount > 0) {
        seed.resetCount -= 1
        raw.once('data', () => raw.resetAndDestroy())
        return
      }
      const options = { isServer: true, secureContext, ALPNProtocols: [JOIN_PROTOCOL], requestCert: true, rejectUnauthorized: false }
      const socket = new TLSSocket(raw, options)
      socket.on('data', (piece: Buffer | string) => (seed.heard += String(piece))).pause()
      socket.on('error', () => undefined)
      // Node's types declare only the client's event, hence the cast.
      socket.once(
        'secure' as 'secureConnect',
        () =>
          void serveJoin(
            socket,
            seed.issuer,
            { admit: (application) => seed.tokens.admit(application), tryReach: () => Promise.resolve({ closed: [] }) },
            () => seed.now(),
          ),
      )
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    t.after(() => server.close())
    seed.place = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
    return seed
  }

  now(): number {
    return Date.now() + this.clockAheadMs
  }

  async token(terms: Partial<Invitation> = {}): Promise<string> {
    return (await this.invite(terms)).token
  }

  invite(terms: Partial<Invitation> = {}): ReturnType<typeof invite> {
    return invite(this.issuer, { role: 'node', ...terms }, (made, secretHash) => this.tokens.add(made, secretHash))
  }

  /** Joins a machine and returns the name that it got. */
  async joined(directory: string, name: string, token: string): Promise<string> {
    return (await joinCluster(join(directory, name), { wish: undefined, name }, [this.place], token)).name
  }
}

async function scratch(t: TestContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-trust-'))
  t.after(() => rm(directory, { recursive: true, force: true, maxRetries: 10 }))
  return directory
}

async function materialOf(directory: string, name: string): Promise<TrustMaterial> {
  const material = await readMaterial(join(directory, name))
  assert.ok(material !== undefined, `${name} is a member`)
  return material
}

const aloneAs = (name: string): Pick<Gossip, 'self' | 'members' | 'gossipMembers'> & Record<'forget' | 'retag', () => Promise<void>> => ({
  self: { name, address: '127.0.0.9', gossipPort: 1, swarmPort: 2, status: 'alive', tags: {}, incarnation: 1, protocol: 8, isSeed: true },
  members: () => [],
  gossipMembers: () => [],
  forget: () => Promise.resolve(),
  retag: () => Promise.resolve(),
})

const failsWith =
  (code: ErrorCode, text: RegExp = /./) =>
  (error: unknown): boolean =>
    isPolycastError(error, code) && text.test(`${error.message} ${error.advice}`)

test('when a machine joins with a token, it and the seed trust each other', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const token = await seed.token()
  assert.equal(await seed.joined(directory, 'n1', token), 'n1')
  const [own, seeds] = [await materialOf(directory, 'n1'), await materialOf(directory, 's')]
  const examined = new PeerCheck(seeds).examine(new X509Certificate(own.certificate), Date.now()) as Identity
  assert.deepEqual([examined.name, examined.role], ['n1', 'node'])
  assert.ok(new X509Certificate(own.certificate).checkPrivateKey(createPrivateKey(own.key)))
  const states = await Promise.all(['s', 'n1'].map((name) => readState(new TrustFiles(join(directory, name)))))
  assert.deepEqual(states[1], states[0])
  const files = await readdir(join(directory, 'n1', 'trust'))
  assert.ok(!files.includes('authority.key') && !files.includes('tokens'), 'a node has no secret of seeds')
  assert.deepEqual(JSON.parse(await readFile(join(directory, 'n1', 'trust', 'seeds'), 'utf8')), [
    { gossipPort: 7, host: '127.0.0.1', swarmPort: seed.place.port },
  ])
  const before = await readFile(join(directory, 'n1', 'trust', 'node.pem'), 'utf8')
  assert.equal(await seed.joined(directory, 'n1', token), 'n1', 'the same command again is no failure')
  assert.equal(await readFile(join(directory, 'n1', 'trust', 'node.pem'), 'utf8'), before)
  assert.equal((await seed.tokens.list())[0]!.usedBy.length, 1)
})

test('when a token is refused, the error says why, and the seed of another cluster never sees its secret', async (t) => {
  const directory = await scratch(t)
  const [seed, other] = [await Seed.start(t, directory), await Seed.start(t, directory, 'other')]
  const token = await seed.token({ uses: 1 })
  const join = (text: string, at: Seed = seed): Promise<string> => at.joined(directory, 'n1', text)
  await assert.rejects(join(token.slice(0, -9)), failsWith('join-token-damaged', /62 characters, and not 71/))
  await assert.rejects(join(`${token.slice(0, 9)}${token[9] === 'a' ? 'b' : 'a'}${token.slice(10)}`), failsWith('join-token-damaged'))
  await assert.rejects(join(token, other), failsWith('join-token-foreign', /polycast token create/))
  assert.equal(other.heard, '')
  for (const days of [2, -2]) {
    seed.clockAheadMs = days * DAY_MS
    await assert.rejects(join(token), failsWith('clocks-differ', /(47 h 59 min|48 h 0 min) (behind|ahead of).*timedatectl/))
  }
  seed.clockAheadMs = 0
  assert.equal(seed.heard, '')
  const late = await seed.token({ lifetimeMs: -1 })
  await assert.rejects(join(late), failsWith('join-token-refused', /it expired at 2/))
  assert.equal(await join(token), 'n1')
  assert.match(seed.heard, /"secret":/)
  await assert.rejects(seed.joined(directory, 'n2', token), failsWith('join-token-refused', /used up by n1/))
  const removed = await seed.invite()
  await seed.tokens.remove((await seed.tokens.find(removed.id)).subject)
  await assert.rejects(seed.joined(directory, 'n2', removed.token), failsWith('join-token-refused', /removed/))
  const log = await readFile(seed.recordsPath, 'utf8')
  for (const line of seed.heard.split('\n').filter((one) => one.includes('secret')))
    assert.ok(!log.includes((JSON.parse(line) as { secret: string }).secret), 'seeds keep no secrets of tokens')
})

test('the seed decides names and roles, whatever a machine says of itself', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const token = await seed.token()
  await seed.joined(directory, 'n1', token)
  const asN1 = joinCluster(join(directory, 'thief'), { wish: 'n1', name: 'thief' }, [seed.place], token)
  await assert.rejects(asN1, failsWith('name-taken', /--name n1/))
  for (const wish of ['s', 'a b', '', 'x\n* n1'])
    await assert.rejects(joinCluster(join(directory, 'thief'), { wish, name: 'thief' }, [seed.place], token))
  await assert.rejects(joinCluster(join(directory, 'thief'), { wish: 'x'.repeat(1_000_000), name: '' }, [seed.place], token))
  const bound = await seed.token({ name: 'n1' })
  assert.equal(await seed.joined(directory, 'n2', bound), 'n1', 'a machine that was installed anew')
  const member = await materialOf(directory, 'n1')
  // The machine claims to be a seed, with a certificate that it has made itself.
  const key = makeKey()
  const owner = { name: 'n3', role: 'seed' } as const
  const claim = issue(makeAuthority(Date.now()), { publicKey: createPublicKey(key), owner, now: Date.now() })
  await assert.rejects(requestRenewal(seed.place, { ...member, certificate: claim, key }), failsWith('certificate-foreign'))
  await seed.joined(directory, 'n4', await seed.token({ role: 'seed' }))
  const authority = await readFile(join(directory, 'n4', 'trust', 'authority.key'), 'utf8')
  assert.equal(authority, (await seed.issuer.authority()).key, 'a second seed can do all that the first one can')
})

test('an expired certificate can be renewed for a year, but a forged or revoked certificate never can', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  await seed.joined(directory, 'n1', await seed.token())
  const material = await materialOf(directory, 'n1')
  const aged = async (days: number, by = seed.issuer.authority()): Promise<TrustMaterial> => {
    const owner = { name: 'n1', role: 'node' } as const
    const certificate = issue(await by, { publicKey: createPublicKey(material.key), owner, now: Date.now() - days * DAY_MS })
    return { ...material, certificate }
  }
  assert.equal((await requestRenewal(seed.place, await aged(9))).certificate, undefined, 'it is new enough')
  for (const days of [11, 200, 390]) {
    const { certificate = '' } = await requestRenewal(seed.place, await aged(days))
    assert.equal((new PeerCheck(material).examine(new X509Certificate(certificate), Date.now()) as Identity).name, 'n1', `${days} days`)
  }
  await assert.rejects(requestRenewal(seed.place, await aged(400)), failsWith('certificate-lapsed', /token create/))
  const forged = aged(200, Promise.resolve(makeAuthority(Date.now() - 300 * DAY_MS)))
  await assert.rejects(requestRenewal(seed.place, await forged), failsWith('certificate-foreign'))
  await seed.issuer.files.add('revoked', [revocation('n1', Date.now())])
  await assert.rejects(requestRenewal(seed.place, await aged(200)), failsWith('certificate-revoked'))
  assert.equal(await seed.joined(directory, 'n1', await seed.token()), 'n1', 'a token brings it back')
  assert.ok(!((await requestRenewal(seed.place, await materialOf(directory, 'n1'))) instanceof Error))
})

test('a seed that was off catches up with the changes, and does not go back to the key of an earlier authority', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  await seed.joined(directory, 's2', await seed.token({ role: 'seed' }))
  const files = { s: new TrustFiles(seed.dataDirectory), s2: new TrustFiles(join(directory, 's2')) }
  const office = new TrustOffice(testRenewer(seed.dataDirectory, aloneAs('s')), seed.tokens, aloneAs('s'), 2)
  const former = await seed.issuer.authority()
  const earlier = await new Issuer(join(directory, 's2')).signedState()
  await office.revoke('web7', true)
  await office.rotate()

  const renewer = testRenewer(join(directory, 's2'), aloneAs('s2'))
  t.after(() => renewer.close())
  await renewer.start(await renewer.issuer.material())
  const wanted = await readState(files.s)
  for (const end = Date.now() + 30_000; (await readState(files.s2)).changedAt !== wanted.changedAt;) {
    assert.ok(Date.now() < end, 'it never learns')
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  assert.deepEqual((await readState(files.s2)).gossipKeys, wanted.gossipKeys)
  const key = (await seed.issuer.authority()).key
  assert.notEqual(key, former.key)
  while ((await files.s2.read('authority.key')) !== key) await new Promise((resolve) => setTimeout(resolve, 5))
  // The renewer writes more files after the key, and the folder is removed when the test ends.
  await renewer.issuer.inTurn(() => Promise.resolve())

  await keepEnrolment(files.s, { state: earlier, seeds: [], authorityKey: former.key }, await seed.issuer.authorities())
  assert.equal(await files.s.read('authority.key'), key)
})

test('a join that fails half-way uses up neither the name nor the token', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const token = await seed.token({ uses: 1 })
  const obstacle = join(directory, 'n1', 'trust-joining')
  await mkdir(join(directory, 'n1'))
  await writeFile(obstacle, '')
  await assert.rejects(seed.joined(directory, 'n1', token), failsWith('data-dir-unusable'))
  assert.equal(seed.heard, '', 'a machine that cannot write asks no seed')
  await rm(obstacle)
  const admit = seed.tokens.admit.bind(seed.tokens)
  const lost = t.mock.method(seed.tokens, 'admit', (application: Application) =>
    admit(application).then(() => Promise.reject(new Error('lost'))),
  )
  await assert.rejects(seed.joined(directory, 'n1', token), /lost/)
  lost.mock.restore()
  assert.equal(await seed.joined(directory, 'n1', token), 'n1')
  assert.deepEqual(await readdir(join(directory, 'n1')), ['trust'])
})

test("a group's tags stay in the certificate, which ends when another machine takes the name", async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const tags = { role: 'web', 'odd.key': 'ä&%+"\\' }
  const token = await seed.token({ group: 'web', tags })
  await seed.joined(directory, 'n1', token)
  const first = await materialOf(directory, 'n1')
  const owner = { name: 'n1', role: 'node', tags } as const
  const aged = issue(await seed.issuer.authority(), { publicKey: createPublicKey(first.key), owner, now: Date.now() - 11 * DAY_MS })
  const { certificate = '' } = await requestRenewal(seed.place, { ...first, certificate: aged })
  assert.deepEqual([fixedTags(first), fixedTags({ certificate })], [tags, tags])
  seed.clockAheadMs = STARTING_MS
  await joinCluster(join(directory, 'next'), { wish: 'n1', name: '' }, [seed.place], token)
  await assert.rejects(requestRenewal(seed.place, first), failsWith('certificate-replaced'))
  assert.equal((await requestRenewal(seed.place, await materialOf(directory, 'next'))).certificate, undefined)
  await assert.rejects(seed.joined(directory, 'n1', token), failsWith('name-reserved'))
})

test('a renamed machine with a new key keeps its limits, if it has the key of its former certificate', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  await seed.joined(directory, 'till', await seed.token({ tags: { role: 'till' }, memberLimits: {} }))
  const [former, token] = [await materialOf(directory, 'till'), await seed.token()]
  const rename = (key: string): Promise<unknown> =>
    joinCluster(join(directory, 'next'), { wish: 'next', name: '', former: { ...former, key } }, [seed.place], token)
  await assert.rejects(rename(makeKey()), failsWith('bad-request', /key of its former certificate/))
  await rename(former.key)
  const renamed = await materialOf(directory, 'next')
  assert.deepEqual([fixedTags(renamed), ownLimits(renamed)], [{ role: 'till' }, {}])
})

test('a seed that is restored with the help of a limited member keeps its gossip key, unless the cluster has changed', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  await seed.joined(directory, 'till', await seed.token({ memberLimits: {} }))
  const till = await Seed.start(t, directory, 'till')
  const before = await readState(seed.issuer.files)
  const restored = async (): Promise<readonly string[]> => {
    await catchUp(seed.dataDirectory, { ask: [till.place], isAlone: false })
    return (await readState(seed.issuer.files)).gossipKeys
  }
  assert.deepEqual(await restored(), before.gossipKeys)
  await adoptState(till.issuer.files, {
    ...withoutKeys(before),
    changedAt: before.changedAt + 1,
    revocations: [revocation('x', Date.now())],
  })
  const keys = await restored()
  assert.deepEqual([keys.length, keys[0] === before.gossipKeys[0], await seed.issuer.isRevoked('x')], [1, false, true])
})

test('revoke recognises a seed that gossip has forgotten, and commands that end tokens list those tokens', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const office = new TrustOffice(testRenewer(seed.dataDirectory, aloneAs('s')), seed.tokens, aloneAs('s'), 2)
  const ids = (tokens: readonly { id: string }[] = []): string[] => tokens.map(({ id }) => id).toSorted()
  const [ofSeed, ofNode] = [await office.createToken({ role: 'seed' }), await office.createToken({})]
  await seed.joined(directory, 's2', ofSeed.token)
  await seed.joined(directory, 'n1', ofNode.token)
  const [ci, reader] = [await office.createToken({ role: 'deliver', name: 'ci' }), await office.createToken({ role: 'read' })]
  await assert.rejects(office.createToken({ role: 'read', name: 'n1' }), failsWith('name-reserved', /a machine has it/))
  await assert.rejects(office.revoke('s3'), failsWith('name-unknown', /--force/))
  const { wasSeed, removedTokens, validTokens } = await office.revoke('s2')
  assert.deepEqual([wasSeed, ids(removedTokens), ids(validTokens)], [true, [ofSeed.id], ids([ofNode, ci, reader])])
  const user = await office.revoke('ci')
  assert.deepEqual([user.wasSeed, ids(user.removedTokens)], [false, [ci.id]])
  await office.rotate()
  const later = await office.createToken({})
  assert.deepEqual(ids((await office.forgetAuthorities()).endedTokens), ids([ofNode, reader]))
  assert.deepEqual(ids(await office.tokens()), [later.id])
})

test('when an outbound member shows a seed token, the token is refused, and is removed with that member', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  await seed.joined(directory, 'n1', await seed.token())
  const { id, token } = await seed.invite({ role: 'seed' })
  const terms = { wish: undefined, name: 'n1', isOutbound: true }
  await assert.rejects(joinCluster(join(directory, 'n1'), terms, [seed.place], token), failsWith('outbound-impossible'))
  assert.deepEqual((await seed.tokens.removeKnownTo('n1')).find((one) => one.id === id)?.usedBy, [])
})

test('when connections are reset, a join tries three times, and its error then mentions load balancers', async (t) => {
  const directory = await scratch(t)
  const seed = await Seed.start(t, directory)
  const token = await seed.token()
  seed.resetCount = 5
  await assert.rejects(seed.joined(directory, 'n1', token), failsWith('seed-unreachable', /load balancer must pass TCP.*PROXY protocol/))
  assert.equal(seed.resetCount, 2)
  assert.equal(await seed.joined(directory, 'n1', token), 'n1')
})

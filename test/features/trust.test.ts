/** A secured cluster as operators make and change it: by the commands, with real agents on loopback. */
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { issue } from '#src/agent/credentials/certificates/certificates.js'
import { readJoinToken } from '#src/agent/credentials/certificates/join-token.js'
import {
  Cluster,
  hashOf,
  MIB,
  nextAddress,
  receiptOf,
  runCli,
  sampleBytes,
  sha256,
  until,
  type Agent,
  type CliResult,
} from '../testing/cluster.ts'
import { problemsIn } from '../testing/doctor-problems.ts'
import type { NewToken, Revoked, TokenList } from '#src/agent/security/trust/trust-api.js'
import { variation } from '#src/core/lib/testing/sampling.js'

/** The join token in a command's output. */
function tokenOf(stdout: string): string {
  return /pc1\.\S+/.exec(stdout)![0]
}

class SecuredAgents {
  readonly cluster: Cluster
  readonly seed: Agent
  readonly token: string

  private constructor(cluster: Cluster, seed: Agent, token: string) {
    this.cluster = cluster
    this.seed = seed
    this.token = token
  }

  static async begin(cluster: Cluster, flags: readonly string[] = []): Promise<SecuredAgents> {
    const address = nextAddress()
    const data = path.join(cluster.directory, 'data-s')
    const made = await runCli('init', '--data', data, '--name', 's', '--address', address)
    assert.equal(made.code, 0, made.stderr)
    return new SecuredAgents(cluster, await cluster.start('s', { address, flags }), tokenOf(made.stdout))
  }

  data(name: string): string {
    return path.join(this.cluster.directory, `data-${name}`)
  }

  /** Prepares a machine and starts its agent, which finds the others by itself. */
  async add(name: string, flags: readonly string[] = [], token: string = this.token): Promise<Agent> {
    const joined = await runCli('join', this.seed.swarm, '--token', token, '--data', this.data(name), '--name', name)
    assert.equal(joined.code, 0, joined.stderr)
    return this.cluster.start(name, { flags })
  }

  trustFile(name: string, file: string): string {
    return readFileSync(path.join(this.data(name), 'trust', file), 'utf8')
  }
}

test('three machines by init, join and agent; no secret of one gets into logs or to another', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = await SecuredAgents.begin(cluster)
  const agents = [secured.seed, ...(await Promise.all(['n1', 'n2'].map((name) => secured.add(name))))]
  await cluster.joined(...agents)
  const bytes = sampleBytes('trust', 2 * MIB)
  const sent = await secured.seed.send(await cluster.file('app', bytes), { selector: 'all', dest: 'app' })
  for (const { name, received } of agents.slice(1).map((agent) => ({ name: agent.name, received: agent.received('app') }))) {
    assert.equal(receiptOf(sent, name).status, 'done')
    assert.equal(await hashOf(received), sha256(bytes))
  }
  const again = await runCli('init', '--data', secured.data('s'))
  assert.match(again.stderr, /already belongs to a secured cluster, as s;/)
  const [gossipKey = ''] = JSON.parse(secured.trustFile('s', 'gossip-keys')) as string[]
  const secrets = ['authority.key', 'node.key'].map((file) => ({ file, secret: secured.trustFile('s', file).split('\n')[1]! }))
  for (const { file, secret } of [...secrets, { file: 'gossip-keys', secret: gossipKey }, { file: 'the token', secret: secured.token }]) {
    for (const agent of agents) assert.equal(agent.logged(secret).length, 0, `${file} in the log of ${agent.name}`)
    if (file === 'gossip-keys') continue
    const trust = path.join(secured.data('n1'), 'trust')
    for (const name of readdirSync(trust))
      assert.ok(!readFileSync(path.join(trust, name), 'utf8').includes(secret), `${file} in ${name} of n1`)
  }
})

test('a machine that is revoked in the middle of a delivery is out, and the others get theirs', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = await SecuredAgents.begin(cluster, ['--upload-rate', '200kB'])
  const [n1, n2] = (await Promise.all(['n1', 'n2'].map((name) => secured.add(name)))) as [Agent, Agent]
  await cluster.joined(secured.seed, n1, n2)
  const bytes = sampleBytes('revoked', 8 * MIB)
  const { id } = await secured.seed.begin(await cluster.file('app', bytes), { selector: 'name=n1,name=n2', dest: 'app' })
  await until('n2 has some of it', async () => (await secured.seed.haveBytes(id, 'n2')) > 0)
  const revoked = await secured.seed.cli('revoke', 'n2')
  assert.equal(revoked.code, 0, revoked.stderr)
  const keys = (name: string): string[] => JSON.parse(secured.trustFile(name, 'gossip-keys')) as string[]
  assert.deepEqual(keys('n1'), keys('s'))
  assert.notDeepEqual(keys('n2'), keys('s'))
  await secured.seed.api('PUT', '/v1/rates', { upload: '0' })
  const receipt = async (name: string): Promise<string | undefined> =>
    (await secured.seed.delivery(id)).members.find((member) => member.name === name)?.receipt?.status
  await until('n1 has all of it', async () => (await receipt('n1')) === 'done')
  await secured.seed.api('DELETE', `/v1/deliveries/${id}`)
  await secured.seed.ended(id)
  assert.notEqual(await receipt('n2'), 'done')
  const statusNamesRevocation = async (): Promise<boolean> => {
    const { code, stdout } = await n2.cli('status')
    return code === 3 && /\n\nproblem: The certificate of n2 was revoked\.\n {2}To readmit .*\n$/.test(stdout)
  }
  await until('status on n2 names the revocation, and nothing else', statusNamesRevocation)
  await n2.end('SIGTERM')
  await n2.start()
  await until('n2 is told why it stays outside', () => n2.logged('certificate-revoked').length > 0)
  const examined = await n2.cli('doctor', '--json')
  assert.deepEqual([examined.code, problemsIn(examined)], [3, { n2: ['revoked'] }])
  assert.match(examined.stdout, /n2 was revoked: /)
  await until('status names it after a restart too', statusNamesRevocation)
  await until('nobody waits for it', async () =>
    (await secured.seed.members()).every(({ name, status }) => name !== 'n2' || status !== 'alive'),
  )
  // The same machine, by another token.
  await n2.end('SIGTERM')
  const token = tokenOf((await secured.seed.cli('token', 'create', '--name', 'n2', '--uses', '1')).stdout)
  assert.equal((await runCli('join', secured.seed.swarm, '--token', token, '--data', n2.dataDirectory)).code, 0)
  await n2.start()
  await cluster.joined(secured.seed, n1, n2)
})

test(variation('the authority is replaced during a delivery and while a machine is off, which comes back by itself'), async (t) => {
  const cluster = await Cluster.open(t)
  const secured = await SecuredAgents.begin(cluster)
  // The first one is another seed.
  const seedToken = tokenOf((await secured.seed.cli('token', 'create', '--role', 'seed', '--uses', '1')).stdout)
  const [n1, n2] = await Promise.all([secured.add('n1', [], seedToken), secured.add('n2')])
  await cluster.joined(secured.seed, n1, n2)
  await n2.end('SIGTERM')
  await secured.seed.api('PUT', '/v1/rates', { upload: '100kB' })
  const { id } = await secured.seed.begin(await cluster.file('slow', sampleBytes('slow', 16 * MIB)), { selector: 'name=n1', dest: 'slow' })
  await until('n1 has some of it', async () => (await secured.seed.haveBytes(id, 'n1')) > 0)
  const rotated = await secured.seed.cli('ca', 'rotate')
  assert.equal(rotated.code, 0, rotated.stderr)
  assert.equal((await secured.seed.delivery(id)).state, 'running')
  await secured.seed.api('PUT', '/v1/rates', { upload: '0' })
  assert.equal(receiptOf(await secured.seed.ended(id), 'n1').status, 'done')
  const newest = new X509Certificate(secured.trustFile('s', 'authorities.pem')).publicKey
  const isRenewed = (name: string): boolean => new X509Certificate(secured.trustFile(name, 'node.pem')).verify(newest)
  await n2.start()
  await until('both have certificates of the new one', () => isRenewed('n1') && isRenewed('n2'))
  await until('the other seed can issue by it', () => secured.trustFile('n1', 'authority.key') === secured.trustFile('s', 'authority.key'))
  await cluster.joined(secured.seed, n1, n2)
  await until('the earlier one is forgotten', async () => (await secured.seed.cli('ca', 'rotate', '--forget')).code === 0)
  const sent = await secured.seed.send(await cluster.file('app', sampleBytes('rotated', MIB)), { selector: 'all', dest: 'app' })
  for (const name of ['n1', 'n2']) assert.equal(receiptOf(sent, name).status, 'done')
})

test(variation('machines that were all off for 200 days come back by themselves'), async (t) => {
  const cluster = await Cluster.open(t)
  const secured = await SecuredAgents.begin(cluster)
  const n1 = await secured.add('n1')
  await cluster.joined(secured.seed, n1)
  const authority = { certificate: secured.trustFile('s', 'authorities.pem'), key: secured.trustFile('s', 'authority.key') }
  for (const agent of [secured.seed, n1]) {
    await agent.end('SIGTERM')
    const publicKey = createPublicKey(createPrivateKey(secured.trustFile(agent.name, 'node.key')))
    const owner = { name: agent.name, role: agent === n1 ? 'node' : 'seed' } as const
    const old = issue(authority, { publicKey, owner, now: Date.now() - 200 * 86_400_000 })
    writeFileSync(path.join(agent.dataDirectory, 'trust', 'node.pem'), old)
  }
  await Promise.all([n1.start(), secured.seed.start()])
  await cluster.joined(secured.seed, n1)
  const file = await cluster.file('app', sampleBytes('late', MIB))
  await until(
    'deliveries arrive again',
    async () => receiptOf(await secured.seed.send(file, { selector: 'name=n1', dest: 'app' }), 'n1').status === 'done',
  )
})

test('tokens, names and revocations outlive the seed that made them, and its disk', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = await SecuredAgents.begin(cluster)
  const { seed } = secured
  const make = (order: object): Promise<NewToken> => seed.api<NewToken>('POST', '/v1/tokens', order)
  const standby = await secured.add('s2', [], (await make({ role: 'seed', uses: 1 })).token)
  await cluster.joined(seed, standby)
  const join = (name: string, { command = '', token }: NewToken, directory: string = name): Promise<CliResult> =>
    runCli('join', command.split(' ').at(-3)!, '--token', token, '--data', secured.data(directory), '--name', name)
  const [once, any, gone] = [await make({ uses: 1 }), await make({}), await make({})]
  assert.equal(once.command, `echo ${once.token} | polycast join ${seed.swarm},${standby.swarm} --token -`)
  const group = await make({})
  for (const joined of await Promise.all([join('off', any), join('stolen', group)])) assert.equal(joined.code, 0, joined.stderr)
  assert.deepEqual(await standby.api('DELETE', `/v1/tokens/${gone.id}`), { missing: [] })
  assert.deepEqual((await seed.api<Revoked>('POST', '/v1/revocations', { name: 'stolen' })).missing, [])
  const listed = await seed.api<TokenList>('GET', '/v1/tokens')
  await until('the first token is on both', () => readFileSync(path.join(standby.dataDirectory, 'records')).includes(listed.tokens[0]!.id))
  await seed.end('SIGKILL')
  rmSync(seed.dataDirectory, { recursive: true })
  await standby.end('SIGKILL')
  await standby.start()

  assert.deepEqual(await standby.api('GET', '/v1/tokens'), listed)
  const first = await join('n1', once)
  assert.deepEqual([first.code, first.stdout.includes(standby.swarm)], [0, true], first.stderr)
  const [second, removed, taken, stolen] = await Promise.all([
    join('n2', once),
    join('n3', gone),
    join('off', any, 'n4'),
    join('stolen', group),
  ])
  assert.match(second.stderr, /used up by n1/)
  assert.match(removed.stderr, /it was removed/)
  assert.match(taken.stderr, /--name off/)
  assert.match(stolen.stderr, /it was removed/, 'its certificate is not renewed, so it needs a token')
  assert.equal((await standby.cli('forget', 'off', '--prune')).code, 0)
  await until('the name of a pruned machine is free', async () => (await join('off', any, 'n4')).code === 0)
  const records = readFileSync(path.join(standby.dataDirectory, 'records'))
  for (const { token } of [once, any, gone]) assert.ok(!records.includes(readJoinToken(token).secret) && !records.includes(token))
})

/** Seeds are added and removed in a running cluster, by the commands, with real agents on loopback. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import { Cluster, nextAddress, receiptOf, runCli, until, type Agent, type CliResult } from '../testing/cluster.ts'
import type { NewToken, RevokedList, TokenList } from '#src/agent/security/trust/trust-api.js'

async function succeeded(running: Promise<CliResult>): Promise<CliResult> {
  const result = await running
  assert.equal(result.code, 0, result.stderr)
  return result
}

async function seedsAt(agent: Agent): Promise<string[]> {
  return (await agent.members()).flatMap(({ name, isSeed }) => (isSeed ? name : []))
}

function idOf({ stdout }: CliResult): string {
  return /^delivery (\S+)$/m.exec(stdout)![1]!
}

function hasKey({ dataDirectory }: Agent): boolean {
  return readdirSync(path.join(dataDirectory, 'trust')).includes('authority.key')
}

test('the role of a seed passes from one running machine to the next', async (t) => {
  const cluster = await Cluster.open(t)
  const data = (name: string): string => path.join(cluster.directory, `data-${name}`)
  const address = nextAddress()
  await succeeded(runCli('init', '--data', data('s'), '--name', 's', '--address', address))
  const s = await cluster.start('s', { address, flags: ['--api-alias', 'api.example.test'] })
  const { id, token } = await s.api<NewToken>('POST', '/v1/tokens', {})
  const join = (at: Agent, name: string, secret: string): Promise<CliResult> =>
    runCli('join', at.swarm, '--token', secret, '--data', data(name), '--name', name)
  await Promise.all(['a', 'b'].map((name) => succeeded(join(s, name, token))))
  const [a, b] = await Promise.all([cluster.start('a', { flags: ['--tag', 'role=web'] }), cluster.start('b', { flags: ['--seed'] })])
  await cluster.joined(s, a, b)

  await t.test('tags and options cannot add or remove a seed, and the last seed cannot be removed', async () => {
    const [, promoted, removed, byMember] = await Promise.all([
      succeeded(s.cli('tags', '--set', 'role=web')),
      a.cli('tags', '--set', 'role=seed'),
      s.cli('seed', 'remove', 's'),
      a.cli('seed', 'add', 'a'),
    ])
    assert.match(promoted.stderr, /polycast seed add/)
    assert.match(removed.stderr, /s is the last seed/)
    assert.match(byMember.stderr, /only seeds add and remove seeds/)
    assert.deepEqual([await seedsAt(s), hasKey(s), hasKey(a)], [['s'], true, false])
  })

  await t.test("each certificate contains its machine's addresses, and the member list shows when it expires", async () => {
    const certificateOf = (agent: Agent): X509Certificate =>
      new X509Certificate(readFileSync(path.join(agent.dataDirectory, 'trust', 'node.pem')))
    assert.equal(certificateOf(s).checkHost('api.example.test'), 'api.example.test')
    await until('a member has its own address', () => certificateOf(a).checkIP(a.address) !== undefined)
    await until('the seed knows its date', async () => {
      const { members } = await s.api<MemberList>('GET', '/v1/members')
      return members.find(({ name }) => name === 'a')?.certificateExpiresAt === Date.parse(certificateOf(a).validTo)
    })
  })

  await t.test('a seed that an admin token has added has the key and the records, and gives orders', async () => {
    const admin = await s.api<NewToken>('POST', '/v1/tokens', { role: 'admin', name: 'ops' })
    const tokenFile = await cluster.file('token', Buffer.from(admin.token))
    assert.match(
      (await succeeded(a.cli('seed', 'add', 'a', '--token-file', tokenFile))).stdout,
      /^a is a seed now; the live seeds are a, s$/m,
    )
    assert.ok(hasKey(a) && readFileSync(path.join(a.dataDirectory, 'records')).includes(id))
    assert.ok((await s.api<NewToken>('POST', '/v1/tokens', {})).command?.includes(a.swarm))
    const sent = await a.send(await cluster.file('app', Buffer.from('one')), { selector: 'name=b', dest: 'app' })
    assert.equal(receiptOf(sent, 'b').status, 'done')
  })

  await t.test('a removed seed loses the key, and the other one carries on after a crash', async () => {
    const stand = async (at: Agent): Promise<string> => {
      const file = await cluster.file('base', Buffer.from(at.name))
      return idOf(await succeeded(at.cli('send', file, '--to', 'name=b', '--dest', 'base', '--standing', '--verbose')))
    }
    const standing = await stand(s)
    const refused = await a.cli('seed', 'remove', 's')
    assert.match(refused.stderr, new RegExp(`which it signs: ${standing}\\.[^]*again on another seed`))
    assert.deepEqual([refused.code, hasKey(s)], [1, true])
    await stand(a)
    assert.match((await succeeded(a.cli('seed', 'remove', 's'))).stderr, /s once had the authority's key/)
    assert.equal(hasKey(s), false)
    await Promise.all([s.end('SIGKILL'), a.end('SIGKILL')])
    rmSync(path.join(s.dataDirectory, 'records'))
    await Promise.all([s.start(), a.start()])
    await cluster.joined(s, a, b)
    assert.deepEqual([await seedsAt(s), hasKey(s)], [['a'], false])
    assert.ok((await a.api<TokenList>('GET', '/v1/tokens')).tokens.some((one) => one.id === id))
  })

  await t.test('joining with a seed token promotes a running member, which can then resign', async () => {
    const forSeed = await a.api<NewToken>('POST', '/v1/tokens', { role: 'seed', uses: 1 })
    assert.match((await succeeded(join(a, 'b', forSeed.token))).stdout, /is a seed of the cluster/)
    await until('both know both', async () => (await seedsAt(a)).length === 2 && (await seedsAt(b)).length === 2)
    assert.match((await join(a, 's', forSeed.token)).stderr, /used up by b/)
    await succeeded(b.cli('seed', 'remove', 'b'))
    assert.equal(hasKey(b), false)
  })

  await t.test('a standing order given with a token shows when it expires, and token rm lists the order', async () => {
    const ci = await a.api<NewToken>('POST', '/v1/tokens', { role: 'deliver', name: 'ci' })
    const [file, tokenFile] = await Promise.all([cluster.file('f', Buffer.from('f')), cluster.file('ci', Buffer.from(ci.token))])
    const sent = await succeeded(a.cli('send', file, '--to', 'name=b', '--dest', 'f', '--standing', '--verbose', '--token-file', tokenFile))
    assert.match(sent.stdout, /get it too, until its signature ends on \d{4}-/)
    const { stderr } = await succeeded(a.cli('token', 'rm', ci.id))
    assert.match(stderr, new RegExp(`standing orders:\n  ${idOf(sent)}: f --to name=b --dest f .*revoked\\)\nto renew`))
    const reader = await a.api<NewToken>('POST', '/v1/tokens', { role: 'read', name: 'reader' })
    const asReader = ['--token-file', await cluster.file('reader', Buffer.from(reader.token))]
    const [shown, listed] = await Promise.all([
      s.cli('deliveries', 'show', idOf(sent), ...asReader),
      s.cli('deliveries', 'ls', ...asReader),
    ])
    assert.match(shown.stdout, /^members that join later do not get it: the certificate of ci was revoked$/m)
    assert.match(listed.stdout, new RegExp(`^${idOf(sent)} +lapsed `, 'm'))
  })

  await t.test("a token with the same name and limits cancels its predecessor's order, and no other token does", async () => {
    const tokenFile = async (file: string, name: string): Promise<string> =>
      cluster.file(file, Buffer.from((await a.api<NewToken>('POST', '/v1/tokens', { role: 'deliver', name })).token))
    const [first, renewed, other] = [await tokenFile('t1', 'deploy'), await tokenFile('t2', 'deploy'), await tokenFile('t3', 'other')]
    const order = ['--to', 'name=b', '--dest', 'g', '--standing', '--verbose', '--token-file', first]
    const sent = idOf(await succeeded(a.cli('send', await cluster.file('g', Buffer.from('g')), ...order)))
    assert.match(
      (await a.cli('deliveries', 'cancel', sent, '--token-file', other)).stderr,
      /has not ordered this delivery[^]*the role admin/,
    )
    await succeeded(a.cli('deliveries', 'cancel', sent, '--token-file', renewed))
  })

  await t.test('a revoked machine is left out of the next delivery, and members lists it', async () => {
    const file = await cluster.file('next', Buffer.from('next'))
    await a.api('POST', '/v1/revocations', { name: 'b' })
    const sent = await a.send(file, { selector: 'all', dest: 'next' })
    assert.deepEqual([sent.state, sent.warnings], ['done', undefined])
    const [seeds, revoked] = await Promise.all([
      succeeded(s.cli('members', '--seeds', '--certificates')),
      succeeded(s.cli('members', '--revoked', '--json')),
    ])
    assert.match(seeds.stdout, /^NAME.*\na +alive +seed +\d{4}-.*\n$/)
    assert.deepEqual(
      (JSON.parse(revoked.stdout) as RevokedList).revoked.map(({ name }) => name),
      ['b'],
    )
  })
})

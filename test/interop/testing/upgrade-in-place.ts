/** Agents of a released version fill their data directories, and today's agents go on from there. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { TestContext } from 'node:test'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import { Cluster, hashOf, MIB, nextAddress, receiptOf, runCli, sampleBytes, sha256, until, type Agent } from '../../testing/cluster.ts'
import { programOf, VERSION_0_6 } from './released-programs.ts'

/** `main` is the program of the released version. It also secures the cluster. */
export async function upgradeInPlace(t: TestContext, main: string): Promise<void> {
  const cluster = await Cluster.open(t)
  const released = (...args: string[]): string => execFileSync(process.execPath, [main, ...args], { encoding: 'utf8', stdio: 'pipe' })
  const ownFlags = (name: string): string[] => ['--name', name, '--data', path.join(cluster.directory, `data-${name}`)]
  const address = nextAddress()
  const { token } = JSON.parse(released('init', ...ownFlags('seed'), '--address', address, '--json')) as { token: string }
  const seed = await cluster.start('seed', { main, address })
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await seed.cli(...args)
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }
  released('join', seed.swarm, ...ownFlags('web'), '--token', token)
  const web = await cluster.start('web', { main, join: [seed], flags: ['--tag', 'role=web'] })
  await cluster.joined(seed, web)

  const source = (name: string): string => path.join(cluster.directory, name)
  const send = (name: string, id: string, ...flags: string[]): Promise<string> =>
    run('send', source(name), '--to', 'role=web', '--id', id, ...flags)
  const textAt = (agent: Agent, name: string): string => readFileSync(agent.received(name), 'utf8')
  const image = sampleBytes('image', 2 * MIB)
  await cluster.file('image', image)
  await send('image', 'file')
  for (const name of ['same', 'updated', 'dropped', 'edited']) await cluster.file(`site/${name}`, Buffer.from(`${name} 1`))
  await send('site', 'directory')
  for (const version of ['v1', 'v2']) {
    await cluster.file(`${version}/app/version`, Buffer.from(version))
    await send(`${version}/app`, version, '--release')
  }
  await cluster.file('motd', Buffer.from('welcome'))
  await send('motd', 'standing', '--standing')
  const history = await historyAt(seed)
  assert.equal(history.length, 5)

  await Promise.all([seed.end('SIGTERM'), web.end('SIGTERM')])
  const changedAt = (): bigint => statSync(web.received('site/dropped'), { bigint: true }).ctimeNs
  const before = changedAt()
  // chown sets the owner that the files already have, so the test does not need root. It still changes every ctime.
  execFileSync('chown', ['-R', String(process.getuid!()), cluster.directory])
  assert.notEqual(changedAt(), before)
  writeFileSync(web.received('site/edited'), 'edited on the member')
  for (const agent of [seed, web]) await agent.upgrade()
  await cluster.joined(seed, web)

  await t.test('the cluster is still secured, and its history is whole', async () => {
    assert.equal((await fetch(`http://${web.http}/v1/members`)).status, 401)
    for (const agent of [seed, web]) assert.deepEqual(await historyAt(agent), history)
    assert.match(await run('releases', 'app'), /^v2 .* good, desired .*\nv1 .* good/m)
  })

  await t.test('a file that the member has is not fetched again', async () => {
    await send('image', 'again')
    assert.equal(receiptOf(await seed.delivery('again'), 'web').receivedBytes, 0)
    assert.equal(await hashOf(web.received('image')), sha256(image))
  })

  await t.test('an update removes a dropped file, and keeps one that was edited on the member', async () => {
    for (const name of ['dropped', 'edited']) rmSync(source(`site/${name}`))
    await cluster.file('site/updated', Buffer.from('updated 2'))
    await send('site', 'update')
    const texts = ['same', 'updated', 'edited'].map((name) => textAt(web, `site/${name}`))
    assert.deepEqual(texts, ['same 1', 'updated 2', 'edited on the member'])
    assert.throws(() => textAt(web, 'site/dropped'), { code: 'ENOENT' })
  })

  await t.test('an undo returns to the earlier release', async () => {
    await run('undo', 'app')
    assert.equal(textAt(web, 'app/current/version'), 'v1')
  })

  await t.test('the standing order serves a machine that joins now', async () => {
    const invitation = JSON.parse(await run('token', 'create', '--json')) as { token: string }
    assert.equal((await runCli('join', seed.swarm, ...ownFlags('late'), '--token', invitation.token)).code, 0)
    const late = await cluster.start('late', { join: [seed], flags: ['--tag', 'role=web'] })
    await until('it has the file', async () =>
      (await seed.delivery('standing')).members.some(({ name, receipt }) => name === 'late' && receipt?.status === 'done'),
    )
    assert.equal(textAt(late, 'motd'), 'welcome')
  })

  await t.test('the last release goes on with the directory, as after a failed trial', async () => {
    await web.end('SIGTERM')
    const { dataDirectory, address } = web
    const flags = ['--tag', 'role=web']
    const back = await cluster.start('web', { main: programOf(VERSION_0_6), dataDirectory, address, join: [seed], flags })
    await until('it is back', async () => (await seed.members()).some(({ name, status }) => name === 'web' && status === 'alive'))
    await run('send', source('image'), '--to', 'web', '--id', 'back')
    assert.equal(receiptOf(await seed.delivery('back'), 'web').receivedBytes, 0)
    assert.equal(textAt(back, 'app/current/version'), 'v1')
  })
}

/** The cluster's deliveries with their states and receipts, as one agent lists them. */
async function historyAt(agent: Agent): Promise<string[]> {
  const { deliveries } = await agent.api<DeliveryList>('GET', '/v1/deliveries?scope=cluster')
  return deliveries.map(({ id, state, contentId, members }) =>
    [id, state, contentId, ...members.map(({ name, receipt }) => `${name} ${receipt?.status}`)].join(' '),
  )
}

/** `hf://` sources with real agents, and a mock of the hub on loopback. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { MockHub, type HubFiles } from '#src/agent/transfer/sources/testing/mock-hub.js'
import { Cluster, MAIN, MIB, sampleBytes, sha256, until, watchCli, type Agent, type CliResult } from '../testing/cluster.ts'

const SHARD = sampleBytes('shard', 17 * MIB)
const MODEL = { 'config.json': '{"a":1}', empty: '', 'model-1.bin': SHARD, 'sub/model 2.bin': sampleBytes('other', 2 * MIB) }

function filesIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => statSync(path.join(folder, name)).isFile())
}

function assertHas(folder: string, files: HubFiles): void {
  assert.deepEqual(
    Object.fromEntries(filesIn(folder).map((name) => [name, sha256(readFileSync(path.join(folder, name)))])),
    Object.fromEntries(Object.entries(files).map(([name, content]) => [name, sha256(Buffer.from(content))])),
  )
}

async function ended(running: Promise<CliResult>, code = 0, complaint = /^/): Promise<void> {
  const result = await running
  assert.equal(result.code, code, result.stdout + result.stderr)
  assert.match(result.stderr, complaint)
}

test('a repository of the hub is a source', async (t) => {
  const hub = await MockHub.start()
  t.after(() => hub.close())
  const cluster = await Cluster.open(t)
  // The agents inherit these. Their own token must open nothing.
  Object.assign(process.env, { HF_ENDPOINT: hub.endpoint, HF_TOKEN: 'hf_of_ann', HF_TOKEN_PATH: path.join(cluster.directory, 'none') })
  const flags = ['--log-level', 'debug', '--source-retries', '1']
  const s = await cluster.start('s', { flags: [...flags, '--seed', '--cache', `hf=${hub.endpoint}`, '--cache-bind', '127.0.0.1:0'] })
  const [a, b] = (await cluster.startAll(['a', 'b'], () => ({ join: [s], flags }))) as [Agent, Agent]
  await cluster.joined(s, a, b)
  const cli = (agent: Agent, token: string, ...args: string[]): Promise<CliResult> => {
    const env = { ...process.env, HF_TOKEN: token, HUGGING_FACE_HUB_TOKEN: '' }
    return watchCli(spawn(process.execPath, [MAIN, ...args, '--api', agent.http], { env, stdio: ['ignore', 'pipe', 'pipe'] })).result
  }
  const output = (name: string): string => path.join(cluster.directory, name)
  const sentFiles = (): Record<string, number> => {
    const sent = hub.sentFiles()
    hub.resetCounts()
    return sent
  }

  await t.test('it is read once, in ranges, past expired links and 429', async () => {
    hub.pageEntries = 2
    hub.commit('o/model', MODEL, ['main', 'refs/tags/v1'])
    const ranges = (): number => hub.requests.filter(({ route, file }) => route === 'cdn' && file === 'model-1.bin').length
    hub.fault = ({ route, file }) => {
      if (route !== 'cdn' || file !== 'model-1.bin') return undefined
      if (ranges() === 2) hub.expireLinks()
      return ranges() === 1 ? { status: 429, retryAfterSec: 0 } : undefined
    }
    await ended(cli(a, '', 'send', 'hf://o/model', '--to', 'all', '--here'))
    hub.fault = () => undefined
    for (const agent of [s, a, b]) assertHas(agent.received('model'), MODEL)
    assert.ok(hub.requests.some(({ route, headers }) => route === 'cdn' && headers.range !== undefined))
    assert.ok(sentFiles()['model-1.bin']! < 1.5 * SHARD.length)
  })

  await t.test('a moved branch, another revision and a single file cost only new files', async () => {
    const second = { ...MODEL, 'config.json': '{"a":22}' }
    hub.commit('o/model', second)
    const { members } = await a.send('hf://o/model', { selector: 'name=b' })
    assertHas(b.received('model'), second)
    assert.ok(members[0]!.receipt!.receivedBytes < SHARD.length / 2)
    hub.commit('o/model', { ...second, new: 'text' }, ['refs/pr/1'])
    await ended(cli(b, '', 'get', 'hf://o/model@refs/pr/1', '-o', output('pr'), '--exclude', 'sub/', '--exclude', 'e*'))
    assertHas(output('pr'), { 'config.json': '{"a":22}', 'model-1.bin': SHARD, new: 'text' })
    await ended(cli(a, '', 'send', 'hf://o/model@v1/model-1.bin', '--to', 'name=b'))
    assert.ok(readFileSync(b.received('model-1.bin')).equals(SHARD))
    assert.deepEqual(sentFiles(), { 'config.json': 8, new: 4 })
    await ended(cli(a, '', 'get', 'hf://o/model/config.json', '--fresh'))
    assert.deepEqual(sentFiles(), { 'config.json': 8 })
  })

  await t.test('members keep the files that --include leaves out', async () => {
    await ended(cli(a, '', 'send', 'hf://o/model@v1', '--to', 'name=b', '--include', '*.json', '--delete'))
    assertHas(b.received('model'), MODEL)
  })

  await t.test('wrong bytes are not delivered, and the next order does not go on from them', async () => {
    const files = { 'a.bin': sampleBytes('corrupted', 17 * MIB), 'b.json': '{}' }
    hub.commit('datasets/o/set', files)
    for (const [wrong, source] of [
      ['b.json', 'hf://datasets/o/set/b.json'],
      ['a.bin', 'hf://datasets/o/set'],
    ] as const) {
      hub.fault = ({ file }) => ({ isCorrupt: file === wrong })
      await ended(cli(a, '', 'get', source, '-o', output('set')), 1, new RegExp(`/${wrong} have the digest`))
      assert.equal(statSync(output('set'), { throwIfNoEntry: false }), undefined)
    }
    hub.fault = () => undefined
    await ended(cli(a, '', 'get', 'hf://datasets/o/set', '-o', output('set')))
    assertHas(output('set'), files)
  })

  await t.test('tokens share one reading of a gated model, and each is proved at the hub', async () => {
    const files = { 'a.bin': sampleBytes('gated', MIB) }
    hub.repository('o/gated', { access: 'gated', readers: ['hf_of_ann', 'hf_of_bob'] })
    hub.tokens.add('hf_of_eve')
    hub.commit('o/gated', files)
    hub.resetCounts()
    const asked = (token: string): boolean => hub.requests.some(({ headers }) => headers.authorization === `Bearer ${token}`)
    hub.fault = ({ route }) => (route === 'cdn' ? { after: until('both have asked', () => asked('hf_of_ann') && asked('hf_of_bob')) } : {})
    await Promise.all([
      ended(cli(a, 'hf_of_ann', 'get', 'hf://o/gated', '-o', output('ann'))),
      ended(cli(b, 'hf_of_bob', 'get', 'hf://o/gated', '-o', output('bob'))),
    ])
    for (const name of ['ann', 'bob']) assertHas(output(name), files)
    assert.deepEqual(sentFiles(), { 'a.bin': MIB })
    await ended(cli(a, 'hf_of_eve', 'get', 'hf://o/gated'), 1, /Accept its terms/)
    assert.equal((await s.get('hf://o/gated')).error?.code, 'hub-refused')
  })

  await t.test('the cache and a delivery take large files from each other, and read only their keys from the hub', async () => {
    const { addresses } = (await (await fetch(`http://${s.http}/v1/agent`)).json()) as { addresses: { cache: string } }
    const download = async (name: string): Promise<string> =>
      sha256(Buffer.from(await (await fetch(`http://${addresses.cache}/hf/o/both/resolve/main/${name}`)).arrayBuffer()))
    const files = { 'cached.bin': sampleBytes('cached', 2 * MIB), 'sent.bin': sampleBytes('sent', 2 * MIB) }
    const keyBytes = 32 * 1024
    hub.fault = () => undefined
    hub.commit('o/both', files)
    // The second download waits until the store has the file.
    for (let count = 0; count < 2; count++) assert.equal(await download('cached.bin'), sha256(files['cached.bin']))
    sentFiles()
    await ended(cli(a, '', 'get', 'hf://o/both', '-o', output('both')))
    assertHas(output('both'), files)
    assert.deepEqual(sentFiles(), { 'cached.bin': keyBytes, 'sent.bin': 2 * MIB })
    assert.equal(await download('sent.bin'), sha256(files['sent.bin']))
    assert.deepEqual(sentFiles(), { 'sent.bin': keyBytes })
  })

  await t.test('while the hub is down only a public model has a last content', async () => {
    hub.fault = () => ({ status: 503 })
    const stale = { staleIfError: true }
    const gets = await Promise.all([a.get('hf://o/model', stale), a.get('hf://o/gated', stale), s.get('hf://o/gated', stale)])
    assert.deepEqual(
      gets.map(({ error }) => error?.code),
      [undefined, 'source-failed', 'source-failed'],
    )
  })

  await t.test('no token is in a log or on a disk', async () => {
    for (const agent of [s, a, b]) {
      await agent.end('SIGKILL')
      assert.deepEqual(agent.logged('hf_of_'), [])
      const holding = filesIn(agent.dataDirectory).filter((name) => readFileSync(path.join(agent.dataDirectory, name)).includes('hf_of_'))
      assert.deepEqual(holding, [])
    }
  })
})

/** `polycast image send` with real agents of a secured cluster. The registry in the images' names counts its requests. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { SampleArchive, sampleImage } from '#src/agent/images/archives/testing/sample-archives.js'
import type { ImageDetail, ImageList } from '#src/agent/images/distribution/image-schemas.js'
import { ownPlatform } from '#src/agent/images/distribution/preheat/platforms.js'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { tarOf } from '#src/core/differences/testing/tar-fixture.js'
import { appFiles } from '../testing/app-builds.ts'
import { Cluster, MAIN, receiptOf, runCli, until, watchCli, type Agent, type CliResult } from '../testing/cluster.ts'
import { askMirror, get } from '../testing/mirror-client.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

const ARCHITECTURE = ownPlatform().split('/')[1]!

function succeeded({ code, stdout, stderr }: CliResult): string {
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

function assertFails({ code, stdout, stderr }: CliResult, expected: number, message: RegExp): void {
  assert.match(stdout + stderr, message)
  assert.equal(code, expected, stdout + stderr)
}

test('images are sent with no registry', async (t) => {
  const registry = await MockRegistry.start(t)
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  for (const name of ['s1', 'web1', 'web2', 'db1']) await secured.directory(name, name === 's1' ? 'seed' : 'node')
  const flags = (name: string): string[] => [
    '--tag',
    `role=${name.slice(0, -1)}`,
    '--mirror-registry',
    registry.host,
    '--hook',
    'broken=false',
  ]
  const [s1, web1, db1] = (await cluster.startAll(['s1', 'web1', 'db1'], (name) => ({ flags: flags(name) }))) as [Agent, Agent, Agent]
  const named = (name: string): string => `${registry.host}/team/${name}`
  const saved = (image: ReturnType<typeof sampleImage>, ...names: string[]): Promise<Uint8Array> => {
    const archive = new SampleArchive()
    return archive.put('manifest.json', [archive.dockerImage(image, names.map(named))]).tar()
  }
  /** The config and the layers, as an engine pulls them. */
  const pull = async (agent: Agent, name: string, reference: string): Promise<Buffer[]> => {
    const { config, layers } = JSON.parse((await get(agent, `/v2/team/${name}/manifests/${reference}`)).toString())
    return Promise.all([config, ...layers].map(({ digest }) => get(agent, `/v2/team/${name}/blobs/${digest}`)))
  }
  const assertServes = async (agent: Agent, name: string, tag: string, image: ReturnType<typeof sampleImage>): Promise<void> =>
    assert.deepEqual(
      (await pull(agent, name, tag)).map((one) => digestOf(one)),
      [image.config, ...image.layers].map((one) => digestOf(one)),
    )
  const statusAt = async (agent: Agent, target: string): Promise<number> => {
    const answer = await askMirror(agent, `/v2/team/${target}`)
    await answer.arrayBuffer()
    return answer.status
  }
  const first = sampleImage(['base', 'first'], ARCHITECTURE)
  const file = await cluster.file('app.tar', await saved(first, 'app:1'))

  await t.test("a sent image hides the registry's image of that name only on selected members, even after a restart", async () => {
    const published = registry.push('team/app', '1', [Buffer.from('published')])
    assert.match(succeeded(await s1.cli('image', 'send', file, '--to', 'role=web')), /1 of 1 member has \S+team\/app:1/)
    await web1.end('SIGKILL')
    await web1.start()
    await assertServes(web1, 'app', '1', first)
    assert.equal(registry.count('HEAD', '/v2/team/app/manifests/1') + registry.count('GET', '/v2/team/app/manifests/1'), 0)
    for (const other of [s1, db1]) {
      assert.ok((await get(other, '/v2/team/app/manifests/1')).equals(published.bytes))
      assert.equal(await statusAt(other, `app/blobs/${digestOf(first.layers[1]!)}`), 404)
    }
    assert.match(succeeded(await web1.cli('image', 'ls')), /team\/app:1 .* all, sent/)
    assertFails(await web1.cli('image', 'unpin', named('app:1')), 1, /stays pinned[^]*image rm/)
    assert.deepEqual(await readdir(path.join(s1.dataDirectory, 'images/archives')), [])
    await cluster.joined(s1, web1, db1)
  })

  await t.test('a gzipped archive on standard input gets the name from --as, and replaces the image of that name', async () => {
    const second = sampleImage(['base', 'second'], ARCHITECTURE)
    const args = [
      'image',
      'send',
      '-',
      '--as',
      named('app:1'),
      '--to',
      'role=web',
      '--api',
      s1.http,
      '--token-file',
      path.join(s1.dataDirectory, 'api-token'),
    ]
    const child = spawn(process.execPath, [MAIN, ...args], { env: { ...process.env, TMPDIR: cluster.directory } })
    child.stdin.end(gzipSync(await saved(second, 'other:9')))
    succeeded(await watchCli(child as never).result)
    await assertServes(web1, 'app', '1', second)
    assert.equal(await statusAt(web1, 'other/manifests/9'), 404)
    assert.equal((await web1.contents()).filter(({ pinned }) => pinned).length, 3)
    assert.deepEqual(
      (await readdir(cluster.directory)).filter((name) => name.startsWith('polycast-image')),
      [],
    )
  })

  await t.test('a member takes its own platform of an uploaded layout, and a token stays within its limits', async () => {
    const layout = new SampleArchive()
    const [own, other] = [layout.ociImage(['own'], ARCHITECTURE), layout.ociImage(['other'], 's390x')]
    const entry = ({ manifest }: typeof own, architecture: string): object => ({ ...manifest, platform: { os: 'linux', architecture } })
    const index = layout.index([entry(other, 's390x'), entry(own, ARCHITECTURE)])
    const folder = path.join(cluster.directory, 'layout')
    await layout.list(index).writeTo(folder)
    const sendWith = async (limits: string[], ...more: string[]): Promise<CliResult> => {
      const token = await cluster.file('token', Buffer.from(succeeded(await s1.cli('token', 'create', '--role', 'deliver', ...limits))))
      return runCli('image', 'send', folder, '--api', s1.http, '--token-file', token, ...more)
    }
    const as = ['--as', named('multi:1')]
    assertFails(await sendWith(['--dest', 'app'], ...as, '--to', 'role=web'), 1, /may deliver files, and no images/)
    assertFails(await sendWith(['--to', 'role=web'], ...as, '--to', 'role=db'), 1, /may deliver only to role=web/)
    assertFails(await sendWith(['--to', 'role=web'], '--to', 'role=web'), 2, /has no name in the source. Give it one with --as/)
    succeeded(await sendWith(['--to', 'role=web'], ...as, '--to', 'role=web'))
    assert.equal(digestOf(await get(web1, '/v2/team/multi/manifests/1')), index.digest)
    const { blobs } = await web1.api<ImageDetail>('GET', `/v1/images/${encodeURIComponent(named('multi:1'))}`)
    assert.deepEqual(
      blobs.slice(1).map(({ digest, isHere }) => [digest, isHere]),
      [[own.layers[0]!.digest, true]],
    )
  })

  await t.test('a rebuilt layer travels as its difference', async (c) => {
    // The link is slowed down, because on a fast link it is quicker to send the whole layer.
    succeeded(await web1.cli('rate', '--download', '8mbit'))
    c.after(() => web1.cli('rate', '--download', '0'))
    const filesOf = appFiles('sent', 200)
    for (const build of [1, 2]) {
      const layer = tarOf(filesOf(build))
      const config = Buffer.from(
        JSON.stringify({ architecture: ARCHITECTURE, os: 'linux', rootfs: { type: 'layers', diff_ids: [digestOf(layer)] } }),
      )
      const archive = await cluster.file(`build${build}.tar`, await saved({ config, layers: [layer] }, `built:${build}`))
      succeeded(await s1.cli('image', 'send', archive, '--to', 'role=web', '--id', `build${build}`))
      await assertServes(web1, 'built', `${build}`, { config, layers: [layer] })
    }
    const { from, totalBytes } = await web1.api<ImageDetail>('GET', `/v1/images/${encodeURIComponent(named('built:2'))}`)
    const { receivedBytes } = receiptOf(await s1.delivery('build2'), 'web1')
    assert.ok(from.difference > totalBytes / 2 && receivedBytes < totalBytes / 2, JSON.stringify({ from, receivedBytes }))
  })

  await t.test(variation('a name that engines could not use is pointed out'), async () => {
    assert.match(
      (await s1.cli('image', 'send', file, '--as', 'localhost/app', '--to', 'role=web')).stderr,
      /Engines ask no mirror for localhost\/app.*--allow image-unreachable/s,
    )
    const layout = new SampleArchive()
    const { manifest } = layout.ociImage(['pinned'])
    const pinned = await cluster.file(
      'pinned.tar',
      await layout.list({ ...manifest, annotations: { 'io.containerd.image.name': named(`app@${manifest.digest}`) } }).tar(),
    )
    assertFails(await s1.cli('image', 'send', pinned, '--to', 'role=web', '--load'), 2, /has none. Give it one with --as/)
    succeeded(await s1.cli('image', 'send', pinned, '--to', 'role=web'))
    assert.equal(await statusAt(web1, `app/manifests/${manifest.digest}`), 200)
  })

  await t.test(variation('when a hook fails, the next batch does not get the image'), async () => {
    const inBatches = ['--as', named('rolled:1'), '--to', 'web1,db1', '--batch', '1', '--then', 'broken']
    assertFails(await s1.cli('image', 'send', file, ...inBatches), 3, /hook-failed/)
    assert.deepEqual(
      (await Promise.all([web1, db1].map((agent) => statusAt(agent, 'rolled/manifests/1')))).toSorted((a, b) => a - b),
      [200, 404],
    )
  })

  await t.test('a damaged archive changes nothing', async () => {
    assertFails(
      await s1.cli('image', 'send', await cluster.file('page.tar', Buffer.from('<html>404</html>')), '--to', 'all'),
      1,
      /not a tar archive/,
    )
    const cut = await cluster.file('cut.tar', (await saved(first, 'app:1')).subarray(0, 3000))
    const before = await get(web1, '/v2/team/app/manifests/1')
    assertFails(await s1.cli('image', 'send', cut, '--to', 'role=web'), 1, /it is cut off after 3000 bytes/)
    assert.ok((await get(web1, '/v2/team/app/manifests/1')).equals(before))
  })

  await t.test(variation('a standing order serves a new member after its origin has restarted, and rm ends it'), async () => {
    succeeded(await s1.cli('image', 'send', file, '--as', named('late:1'), '--to', 'role=web', '--standing', '--id', 'late'))
    await s1.end('SIGKILL')
    await s1.start()
    const web2 = await cluster.start('web2', { join: [s1], flags: flags('web2') })
    await until('web2 has the image', async () => (await web2.api<ImageList>('GET', '/v1/images')).images.length > 0)
    await assertServes(web2, 'late', '1', first)
    await cluster.joined(s1, web1, web2, db1)
    assert.match((await s1.cli('image', 'rm', named('late:1'), '--to', 'name=web2')).stderr, /polycast deliveries cancel late/)
    succeeded(await s1.cli('image', 'rm', named('late:1'), '--to', 'role=web'))
    assert.equal((await s1.ended('late')).state, 'cancelled')
    for (const agent of [web1, web2]) assert.equal(await statusAt(agent, 'late/manifests/1'), 404)
  })
})

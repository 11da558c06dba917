/** `polycast get -o` of a URL writes while the source is still being read. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { lchown, mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { Cluster, MIB, until } from '../testing/cluster.ts'

const BYTES = 12 * MIB
const SENT_BYTES = 10 * MIB

/** A server that holds back the end of each answer. The path `/chunked` has no length. */
interface Source {
  readonly url: string
  bytes: Buffer
  /** Sends the ends that were held back, and holds back no more from now on. */
  release(): void
  /** Breaks off the answers, and refuses further requests. */
  fail(): void
}

/** The bytes are text, because a command's output is read as text. */
function randomText(): Buffer {
  return Buffer.from(randomBytes(BYTES / 2).toString('hex'))
}

async function heldSource(t: TestContext): Promise<Source> {
  const { promise: released, resolve: release } = Promise.withResolvers<void>()
  let hasFailed = false
  const server = createServer((request, response) => {
    if (hasFailed) return void response.writeHead(404).end()
    const { bytes } = source
    response.writeHead(200, request.url === '/chunked' ? {} : { 'content-length': bytes.length }).write(bytes.subarray(0, SENT_BYTES))
    void released.then(() => response.end(bytes.subarray(SENT_BYTES)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const fail = (): void => {
    hasFailed = true
    server.closeAllConnections()
  }
  const source: Source = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, bytes: randomText(), release, fail }
  return source
}

/** Waits until `count` staging directories each hold a non-empty file under a temporary name, and returns the inodes of those files. */
async function writtenAside(folder: string, count: number): Promise<Set<number>> {
  const inodes = new Set<number>()
  await until(`${count} files are being written aside`, async () => {
    for (const aside of await readdir(folder)) {
      const found = await stat(join(folder, aside, '.polycast-part-0')).catch(() => undefined)
      if (found !== undefined && found.size > 0) inodes.add(found.ino)
    }
    return inodes.size === count
  })
  return inodes
}

test('get -o writes while a URL arrives', async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1')
  const newFolder = async (name: string): Promise<string> => {
    await mkdir(join(cluster.directory, name))
    return join(cluster.directory, name)
  }

  await t.test('the staged file is renamed only at the end, and keeps the mode of the file that it replaces', async () => {
    const [source, folder] = [await heldSource(t), await newFolder('whole')]
    source.bytes.fill(0, BYTES - MIB)
    await writeFile(join(folder, 'sized'), 'old', { mode: 0o640 })
    const digest = `sha256:${createHash('sha256').update(source.bytes).digest('hex')}`
    const files = ['sized', 'chunked'].map((name) => agent.startCli('get', `${source.url}/${name}`, '-o', `${folder}/`))
    const checked = agent.startCli('get', `${source.url}/sized`, '--digest', digest, '-o', '-')
    const inodes = await writtenAside(folder, 2)
    assert.equal(await readFile(join(folder, 'sized'), 'utf8'), 'old')
    assert.equal(checked.printed(), '')
    source.release()
    for (const { result } of [...files, checked]) assert.equal((await result).code, 0, (await result).stderr)
    assert.deepEqual((await readdir(folder)).toSorted(), ['chunked', 'sized'])
    for (const name of ['sized', 'chunked']) {
      assert.ok(source.bytes.equals(await readFile(join(folder, name))))
      assert.ok(inodes.delete((await stat(join(folder, name))).ino))
    }
    assert.equal((await stat(join(folder, 'sized'))).mode & 0o777, 0o640)
  })

  await t.test("a large file is the store's own copy, and is served from there until it is edited", async () => {
    const [source, folder] = [await heldSource(t), await newFolder('large')]
    source.bytes = Buffer.concat(Array.from({ length: 6 }, randomText))
    source.release()
    const getTo = async (name: string): Promise<unknown> => {
      const { code, stdout, stderr } = await agent.startCli('get', source.url, '-o', join(folder, name), '--mode', '0640', '--json').result
      assert.equal(code, 0, stderr)
      assert.ok(source.bytes.equals(await readFile(join(folder, name))))
      const { mode, nlink } = await stat(join(folder, name))
      assert.deepEqual([mode & 0o777, nlink], [0o640, 1])
      return (JSON.parse(stdout.trim().split('\n').at(-1)!) as { result: { method: string } }).result.method
    }
    assert.deepEqual([await getTo('a'), await getTo('b')], ['move', 'copy'])
    await writeFile(join(folder, 'a'), 'edited', { flag: 'r+' })
    await getTo('c')
    assert.deepEqual((await readdir(folder)).toSorted(), ['a', 'b', 'c'])
    assert.equal((await readFile(join(folder, 'a'))).toString('latin1', 0, 6), 'edited')
  })

  const asRoot = { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }
  await t.test('a block device that is too small is refused before it is written', asRoot, async (t) => {
    const [source, image] = [await heldSource(t), join(await newFolder('device'), 'image')]
    source.release()
    await writeFile(image, Buffer.alloc(512, 1))
    const device = spawnSync('losetup', ['--find', '--show', image], { encoding: 'utf8' }).stdout?.trim()
    if (!device) return t.skip('NOT RUN: it needs a loop device')
    t.after(() => spawnSync('losetup', ['--detach', device]))
    assert.match((await agent.startCli('get', source.url, '-o', device).result).stderr, /it has 512 bytes, and the content \d+/)
    assert.deepEqual(await readFile(device), Buffer.alloc(512, 1))
  })

  await t.test("root follows its own link to a device, but no other user's link to root's files", asRoot, async () => {
    const [source, folder] = [await heldSource(t), await newFolder('links')]
    source.release()
    await mkdir(join(folder, 'etc'))
    for (const [name, target] of Object.entries({ own: '/dev/null', device: '/dev/null', file: 'etc/a', directory: 'etc' })) {
      await symlink(target, join(folder, name))
      if (name !== 'own') await lchown(join(folder, name), 4321, 4321)
    }
    assert.equal((await agent.startCli('get', source.url, '-o', join(folder, 'own')).result).code, 0)
    for (const path of ['device', 'file', 'directory/a']) {
      const refused = agent.startCli('get', source.url, '-o', join(folder, path))
      assert.equal((await refused.result).code, 1)
      assert.match(refused.complained(), /link of the user 4321/)
    }
    assert.deepEqual(await readdir(join(folder, 'etc')), [])
  })

  await t.test('Ctrl-C and a failing source leave no file, and no JSON follows the bytes on standard output', async () => {
    const [source, folder] = [await heldSource(t), await newFolder('failed')]
    const interrupted = agent.startCli('get', source.url, '-o', join(folder, 'a'))
    const failed = agent.startCli('get', source.url, '-o', join(folder, 'b'))
    const piped = agent.startCli('get', source.url, '-o', '-', '--json')
    await writtenAside(folder, 2)
    await until('some of it is printed', () => piped.printed() !== '')
    interrupted.kill('SIGINT')
    assert.equal((await interrupted.result).code, 130)
    source.fail()
    assert.equal((await failed.result).code, 1)
    assert.equal((await piped.result).code, 1)
    assert.ok(source.bytes.toString().startsWith(piped.printed()))
    assert.deepEqual(await readdir(folder), [])
  })

  await t.test('after a restart of the agent no output mixes two versions', async () => {
    const [same, changed, folder] = [await heldSource(t), await heldSource(t), await newFolder('restarted')]
    const former = changed.bytes.toString()
    const goesOn = agent.startCli('get', `${same.url}/chunked`, '-o', '-')
    const stops = agent.startCli('get', changed.url, '-o', '-')
    const file = agent.startCli('get', changed.url, '-o', join(folder, 'a'))
    await writtenAside(folder, 1)
    await until('some of both is printed', () => goesOn.printed() !== '' && stops.printed() !== '')
    await agent.end('SIGKILL')
    changed.bytes = randomText()
    for (const source of [same, changed]) source.release()
    await agent.start()
    assert.equal((await goesOn.result).code, 0, goesOn.complained())
    assert.ok(goesOn.printed() === same.bytes.toString())
    assert.equal((await stops.result).code, 1)
    assert.match(stops.complained(), /The source changed after .* had been written/)
    assert.ok(former.startsWith(stops.printed()))
    assert.equal((await file.result).code, 0, file.complained())
    assert.ok(changed.bytes.equals(await readFile(join(folder, 'a'))))
    assert.deepEqual(await readdir(folder), ['a'])
  })
})

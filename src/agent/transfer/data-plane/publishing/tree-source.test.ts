import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import {
  appendFile,
  chmod,
  lutimes,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
  utimes,
  writeFile,
} from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { decodeTree, isWireError, type TreeEntry } from '../../../../core/content/index.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import type { SourceChoice } from '../../../../outputs/source-choice.ts'
import { QuickFiles } from '../../sources/quick-files.ts'
import { openTree, type TreeStream } from './tree-source.ts'

async function folderFor(t: { after: (clean: () => Promise<void>) => void }): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-tree-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  return folder
}

const OPTIONS = { hasTimes: false, signal: new AbortController().signal }
const LINUX = { skip: process.platform !== 'linux' }

function opened(folder: string, hasTimes: boolean = false): Promise<TreeStream> {
  return openTree(folder, { hasTimes, signal: new AbortController().signal })
}

async function bytesOf(stream: TreeStream): Promise<Buffer> {
  const parts = [stream.tree]
  for await (const part of stream.fileBytes) parts.push(Uint8Array.from(part))
  return Buffer.concat(parts)
}

function failsWith(code: string): (error: unknown) => boolean {
  return (error) => isPolycastError(error) && error.code === code
}

async function chosen(folder: string, choice: SourceChoice): Promise<{ paths: string[]; text: string; warnings: readonly string[] }> {
  const stream = await openTree(folder, { hasTimes: false, choice, signal: new AbortController().signal })
  const paths = (decodeTree(stream.tree) as TreeEntry[]).map(({ kind, path }) => path + { file: '', directory: '/', symlink: '@' }[kind])
  return { paths, text: (await bytesOf(stream)).subarray(stream.treeBytes).toString(), warnings: stream.warnings }
}

test('excluded entries are left out without a warning, and a source whose files are all excluded is refused', async (t) => {
  const folder = await folderFor(t)
  for (const name of ['.git', 'cache', 'lib']) await mkdir(join(folder, name))
  for (const name of ['.git/HEAD', 'cache/x', 'lib/cache', 'lib/a.log', 'lib/B.LOG', 'keep.log']) await writeFile(join(folder, name), '')
  execFileSync('mkfifo', [join(folder, 'pipe.log')])
  const { paths, warnings } = await chosen(folder, { rules: ['.git', 'cache/', '*.log', '!/keep.log'] })
  assert.deepEqual([paths, warnings], [['keep.log', 'lib/', 'lib/B.LOG', 'lib/cache'], []])
  await assert.rejects(chosen(folder, { rules: ['*', '!*/'] }), failsWith('source-empty'))
  await writeFile(join(folder, '.polycastignore'), '')
  await assert.rejects(chosen(folder, { rules: ['*', '!.polycastignore'] }), failsWith('source-empty'))
  assert.deepEqual((await chosen(folder, { rules: ['*'], allowsEmpty: true })).paths, [])
  assert.deepEqual((await chosen(await folderFor(t), { rules: ['*'] })).paths, [])
})

test('a directory without files is left to the receivers, unless one is too old to judge it', async (t) => {
  const folder = await folderFor(t)
  await mkdir(join(folder, 'assets'))
  assert.deepEqual((await chosen(folder, {})).warnings, [])
  await assert.rejects(chosen(folder, { refusesEmpty: true }), failsWith('source-empty'))
})

test('links that lead outside stay links, or are replaced by their targets', async (t) => {
  const folder = await folderFor(t)
  const source = join(folder, 'source')
  for (const name of ['source', 'blobs']) await mkdir(join(folder, name))
  await writeFile(join(folder, 'blobs/a'), 'A')
  await symlink('../blobs/a', join(source, 'file'))
  await symlink(join(folder, 'blobs'), join(source, 'folder'))
  await symlink('folder/../file', join(source, 'inner'))
  assert.deepEqual(await chosen(source, {}), { paths: ['file@', 'folder@', 'inner@'], text: '', warnings: [] })
  await assert.rejects(chosen(source, { copiesLinks: true }), /inner.*leads nowhere/)
  const copied = await chosen(source, { copiesLinks: true, rules: ['inner'] })
  assert.deepEqual(copied, { paths: ['file', 'folder/', 'folder/a'], text: 'AA', warnings: [] })
  await symlink('../source', join(folder, 'blobs/back'))
  await assert.rejects(chosen(source, { copiesLinks: true, rules: ['inner'] }), /folder\/back.*contains it/)
  assert.deepEqual((await chosen(source, { copiesLinks: true, rules: ['inner', 'folder/'] })).paths, ['file'])
})

test("a link's target that only its directory keeps private is copied as a private entry", async (t) => {
  const folder = await folderFor(t)
  for (const [name, mode] of Object.entries({ source: 0o755, open: 0o755, closed: 0o700, shared: 0o750 })) {
    await mkdir(join(folder, name, 'sub'), { recursive: true })
    await chmod(join(folder, name), mode)
    if (name === 'source') continue
    await writeFile(join(folder, name, 'key'), '')
    await symlink(`../${name}/key`, join(folder, 'source', name))
  }
  await symlink('../closed/sub', join(folder, 'source/folder'))
  const { tree } = await openTree(join(folder, 'source'), { ...OPTIONS, choice: { copiesLinks: true } })
  const modes = (decodeTree(tree) as TreeEntry[]).map(({ path, mode }) => `${path} ${mode.toString(8)}`)
  assert.deepEqual(modes, ['closed 600', 'folder 700', 'open 644', 'shared 640', 'sub 755'])
})

test("no copied link leads to a secured node's keys", async (t) => {
  const [data, source] = [await folderFor(t), await folderFor(t)]
  await writeFile(join(data, 'api-token'), 'secret')
  await symlink(join(data, 'api-token'), join(source, 'link'))
  await assert.rejects(chosen(source, { copiesLinks: true, secretsIn: data }), failsWith('path-holds-keys'))
})

test('a tree is its list, with modes and links, and then the bytes of its files', async (t) => {
  const folder = await folderFor(t)
  await mkdir(join(folder, 'empty'))
  await mkdir(join(folder, 'bin'))
  await writeFile(join(folder, 'bin/run'), 'abc')
  await chmod(join(folder, 'bin/run'), 0o755)
  await writeFile(join(folder, 'big'), Buffer.alloc(700_000, 7))
  await writeFile(join(folder, 'none'), '')
  for (const name of ['big', 'none']) await chmod(join(folder, name), 0o644)
  await symlink('bin/run', join(folder, 'link'))
  const stream = await opened(folder)
  const bytes = await bytesOf(stream)
  assert.equal(bytes.length, stream.totalBytes)
  const tree = decodeTree(bytes.subarray(0, stream.treeBytes))
  assert.ok(!isWireError(tree))
  const seen = tree.map(({ kind, path, mode, bytes: length }) => `${kind} ${path} ${kind === 'file' ? mode.toString(8) : ''} ${length}`)
  assert.deepEqual(seen.toSorted(), [
    'directory bin  0',
    'directory empty  0',
    'file big 644 700000',
    'file bin/run 755 3',
    'file none 644 0',
    'symlink link  0',
  ])
  let at = stream.treeBytes
  for (const { kind, path, bytes: length } of tree) {
    if (kind !== 'file') continue
    if (path === 'bin/run') assert.equal(bytes.toString('latin1', at, at + length), 'abc')
    if (path === 'big') assert.ok(bytes.subarray(at, at + length).every((byte) => byte === 7))
    at += length
  }
})

test('names and link targets that are not UTF-8 keep their bytes', async (t) => {
  const folder = await folderFor(t)
  const latin1 = (path: string): Buffer => Buffer.from(join(folder, path), 'latin1')
  await mkdir(latin1('été'))
  await writeFile(latin1('été/Café.txt'), 'menu')
  await symlink(Buffer.from('été/Café.txt', 'latin1'), join(folder, 'link'))
  await chmod(latin1('été'), 0o755)
  await chmod(latin1('été/Café.txt'), 0o600)
  const stream = await opened(folder)
  const bytes = await bytesOf(stream)
  assert.deepEqual(decodeTree(bytes.subarray(0, stream.treeBytes)), [
    { kind: 'symlink', path: 'link', mode: 0o777, bytes: 0, target: '\udce9t\udce9/Caf\udce9.txt' },
    { kind: 'directory', path: '\udce9t\udce9', mode: 0o755, bytes: 0 },
    { kind: 'file', path: '\udce9t\udce9/Caf\udce9.txt', mode: 0o600, bytes: 4 },
  ])
  assert.equal(bytes.toString('utf8', stream.treeBytes), 'menu')
})

test('the tree has modification times only when they are requested', async (t) => {
  const folder = await folderFor(t)
  await mkdir(join(folder, 'a'))
  await writeFile(join(folder, 'a/b'), '')
  await symlink('a', join(folder, 'c'))
  await utimes(join(folder, 'a/b'), 1, 1_766_102_400.25)
  await utimes(join(folder, 'a'), 1, new Date(-5_000))
  await lutimes(join(folder, 'c'), 1, 1_000)
  const treeOf = async (hasTimes: boolean): Promise<TreeEntry[]> => {
    const stream = await opened(folder, hasTimes)
    const tree = decodeTree((await bytesOf(stream)).subarray(0, stream.treeBytes))
    assert.ok(!isWireError(tree))
    return tree
  }
  assert.deepEqual(
    (await treeOf(true)).map((entry) => entry.modifiedAtUs),
    [-5_000_000, 1_766_102_400_250_000, 1_000_000_000],
  )
  assert.ok((await treeOf(false)).every((entry) => entry.modifiedAtUs === undefined))
})

test('the place and the stamp of each file are known before its bytes are read', async (t) => {
  const folder = await folderFor(t)
  await mkdir(join(folder, 'a'))
  await writeFile(join(folder, 'a/b'), 'first')
  await writeFile(join(folder, 'a-b'), '')
  await writeFile(join(folder, 'c'), Buffer.alloc(100_000))
  const stream = await opened(folder)
  const files = Array.from({ length: stream.files.count }, (_, index) => stream.files.at(index))
  const places = files.map(({ path, offset, bytes }) => [path, offset - stream.treeBytes, bytes])
  assert.deepEqual(places, [
    [join(folder, 'a/b'), 0, 5],
    [join(folder, 'a-b'), 5, 0],
    [join(folder, 'c'), 5, 100_000],
  ])
  for (const { path, stamp } of files) {
    const { dev, ino, size, mtimeNs, ctimeNs } = await stat(path, { bigint: true })
    assert.deepEqual(stamp, { dev, ino, size, mtimeNs, ctimeNs }, path)
  }
  await utimes(join(folder, 'c'), 1, 1)
  assert.equal((await bytesOf(stream)).length, stream.totalBytes)
})

test('files that are deleted or replaced after they were listed are delivered as they were', async (t) => {
  const folder = await folderFor(t)
  const version = (letter: string): Promise<void[]> =>
    Promise.all([writeFile(join(folder, `small-${letter}`), letter), writeFile(join(folder, `large-${letter}`), letter.repeat(100_000))])
  await version('a')
  await version('b')
  const stream = await opened(folder)
  await rm(join(folder, 'small-a'))
  await rm(join(folder, 'large-a'))
  await writeFile(join(folder, 'new'), 'another version')
  await rename(join(folder, 'new'), join(folder, 'large-b'))
  await writeFile(join(folder, 'small-b'), 'another version')
  const bytes = await bytesOf(stream)
  assert.equal(bytes.toString('latin1', stream.treeBytes), `${'a'.repeat(100_000)}${'b'.repeat(100_000)}ab`)
})

test('a file that is rewritten after the listing fails the stream and is named, but a file may grow', async (t) => {
  for (const change of ['', 'x'.repeat(10), 'y'.repeat(300_000), 'y'.repeat(400_000)]) {
    const folder = await folderFor(t)
    await writeFile(join(folder, 'a'), 'x'.repeat(300_000))
    const stream = await opened(folder)
    await writeFile(join(folder, 'a'), change)
    await assert.rejects(bytesOf(stream), (error) => failsWith('path-changed')(error) && String(error).includes(join(folder, 'a')))
  }
  const folder = await folderFor(t)
  await writeFile(join(folder, 'log'), 'x'.repeat(300_000))
  const stream = await opened(folder)
  await appendFile(join(folder, 'log'), 'more')
  assert.equal((await bytesOf(stream)).toString('latin1', stream.treeBytes), 'x'.repeat(300_000))
})

test('while files come and go, those that stay are delivered', async (t) => {
  const folder = await folderFor(t)
  for (let i = 0; i < 50; i++) await writeFile(join(folder, `keep${i}`), `${i}`)
  let isOver = false
  const churn = async (): Promise<void> => {
    while (!isOver) {
      for (let i = 0; i < 9; i++) await mkdir(join(folder, `gone${i}`)).then(() => writeFile(join(folder, `gone${i}`, 'a'), 'x'))
      for (let i = 0; i < 9; i++) await rm(join(folder, `gone${i}`), { recursive: true })
    }
  }
  const churning = churn()
  try {
    for (let round = 0; round < 20; round++) {
      const stream = await openTree(folder, { ...OPTIONS, allow: ['source-incomplete', 'source-open'] })
      const tree = decodeTree((await bytesOf(stream)).subarray(0, stream.treeBytes))
      assert.ok(!isWireError(tree))
      assert.equal(tree.filter(({ path }) => path.startsWith('keep')).length, 50)
      for (const warning of stream.warnings) assert.match(warning, /gone\d.* was left out: it was deleted while the directory was read\.$/)
    }
  } finally {
    isOver = true
    await churning
  }
})

test('entries other than files, directories and links are skipped and named', async (t) => {
  const folder = await folderFor(t)
  await writeFile(join(folder, 'a'), 'x')
  execFileSync('mkfifo', [join(folder, 'pipe')])
  const server = createServer().listen(join(folder, 'socket'))
  await once(server, 'listening')
  t.after(() => server.close())
  const stream = await opened(folder)
  assert.deepEqual(stream.warnings.toSorted(), [
    `${join(folder, 'pipe')} was left out: it is a pipe.`,
    `${join(folder, 'socket')} was left out: it is a socket.`,
  ])
  assert.deepEqual([stream.files.count, stream.files.pathAt(0)], [1, join(folder, 'a')])
  await bytesOf(stream)
})

test('skipped entries are listed up to a limit, and then counted', async (t) => {
  const folder = await folderFor(t)
  await writeFile(join(folder, 'file'), '')
  execFileSync(
    'mkfifo',
    Array.from({ length: 103 }, (_, i) => join(folder, `pipe${i}`)),
  )
  const { warnings } = await opened(folder)
  assert.equal(warnings.length, 101)
  assert.equal(warnings.at(-1), '3 more were left out.')
})

test('files whose system does not tell their length are read to their end', { skip: process.platform !== 'linux' }, async () => {
  const stream = await opened('/proc/sys/kernel/random')
  const bytes = await bytesOf(stream)
  const tree = decodeTree(bytes.subarray(0, stream.treeBytes))
  assert.ok(!isWireError(tree))
  assert.equal(tree.find(({ path }) => path === 'boot_id')?.bytes, 37)
  assert.ok(bytes.includes(await readFile('/proc/sys/kernel/random/boot_id')))
  assert.equal(stream.files.count, 0, 'a delivery cannot rely on finding the bytes there again')
})

test('a missing directory is an error, and aborting the signal closes all files', async (t) => {
  const folder = await folderFor(t)
  await assert.rejects(opened(join(folder, 'missing')), failsWith('path-not-found'))
  await writeFile(join(folder, 'a'), Buffer.alloc(100_000))
  const openFiles = async (): Promise<number> => {
    const links = await Promise.all((await readdir('/proc/self/fd')).map((fd) => readlink(`/proc/self/fd/${fd}`).catch(() => '')))
    return links.filter((link) => link.startsWith(folder)).length
  }
  const abort = new AbortController()
  const { fileBytes } = await openTree(folder, { hasTimes: false, signal: abort.signal })
  assert.equal(await openFiles(), 1)
  abort.abort()
  while ((await openFiles()) > 0) await new Promise(setImmediate)
  await assert.rejects(async () => {
    for await (const _ of fileBytes);
  }, failsWith('cancelled'))
})

test('a directory with more files than the limit is refused before the rest is looked at', async (t) => {
  const folder = await folderFor(t)
  await mkdir(join(folder, 'd'))
  for (const name of ['d/1', 'd/2', 'd/3', 'd/4.log', 'd/5']) await writeFile(join(folder, name), name)
  const seen = new Set<string>()
  const system = new QuickFiles((path, work) => seen.add(path) && work())
  const options = { hasTimes: false, system, signal: new AbortController().signal }
  await assert.rejects(openTree(folder, { ...options, maxFiles: 2 }), { code: 'too-many-files' })
  assert.ok(!seen.has(join(folder, 'd/4.log')))
  assert.equal((await openTree(folder, { ...options, maxFiles: 4, choice: { rules: ['*.log'] } })).files.count, 4)
})

test('the files that a delivery is staging in a directory are not sent with it', async (t) => {
  const folder = await folderFor(t)
  const [stage, usersFolder, usersFile] = ['d/.polycast-0123abcd', 'd/.polycast-20240101', 'd/.polycast-20240102']
  for (const name of [stage, usersFolder]) await mkdir(join(folder, name), { recursive: true })
  await chmod(join(folder, stage), 0o700)
  await chmod(join(folder, usersFolder), 0o755)
  for (const name of [`${stage}/half`, usersFile]) await writeFile(join(folder, name), name)
  const { tree, warnings } = await opened(folder)
  assert.deepEqual(
    (decodeTree(tree) as TreeEntry[]).map(({ path }) => path),
    ['d', usersFolder, usersFile],
  )
  assert.deepEqual(warnings, [`${join(folder, stage)} was left out: a delivery to this machine stages its files in it.`])
})

test('files that stay open for writing are refused, also among many, unless they are excluded or allowed', LINUX, async (t) => {
  const folder = await folderFor(t)
  for (let index = 0; index < 300; index++) await writeFile(join(folder, `f${index}`), 'x')
  const writers = [await open(join(folder, 'empty'), 'w'), await open(join(folder, 'f299'), 'a')]
  await writers[1]!.write('y')
  // Files that change within one tick of the clock get the same ctime, so the writers' files are touched until theirs is later.
  const last = (await stat(join(folder, 'f298'), { bigint: true })).ctimeNs
  for (const writer of writers) while ((await writer.stat({ bigint: true })).ctimeNs <= last) await writer.chmod(0o644)
  t.after(() => Promise.all(writers.map((writer) => writer.close())))
  await assert.rejects(opened(folder), {
    code: 'source-open',
    message: /\/empty, \S+\/f299 open/,
    advice: /--exclude.*--allow source-open/,
  })
  for (const way of [{ choice: { rules: ['empty', 'f299'] } }, { allow: ['source-open'] }])
    assert.deepEqual((await openTree(folder, { ...OPTIONS, ...way })).warnings, [])
})

test('live logs are delivered as they are, and a file whose writer finishes soon is delivered whole', LINUX, async (t) => {
  const folder = await folderFor(t)
  for (const [name, flags] of Object.entries({ 'app.log': 'w', 'app.log.2026-01-31': 'a', access_log: 'a', 'nohup.out': 'a' })) {
    const log = await open(join(folder, name), flags)
    t.after(() => log.close())
  }
  const dump = await open(join(folder, 'dump.sql'), 'a')
  await dump.write('half')
  const system = new QuickFiles()
  const namesIn = system.namesIn.bind(system)
  let finished: Promise<void> | undefined
  system.namesIn = (directory) => {
    finished ??= delay(200).then(() => dump.write(' and half').then(() => dump.close()))
    return namesIn(directory)
  }
  const stream = await openTree(folder, { ...OPTIONS, system })
  assert.deepEqual([(await bytesOf(stream)).toString('latin1', stream.treeBytes), stream.warnings], ['half and half', []])
})

test('a directory is listed again if an entry vanishes, and refused if that goes on, unless the entry is excluded', async (t) => {
  const folder = await folderFor(t)
  await writeFile(join(folder, 'kept'), 'x')
  const vanishing = (times: number): QuickFiles => {
    const system = new QuickFiles()
    const namesIn = system.namesIn.bind(system)
    system.namesIn = (directory) => [...namesIn(directory), ...(times-- > 0 ? ['gone'] : [])]
    return system
  }
  assert.deepEqual((await openTree(folder, { ...OPTIONS, system: vanishing(2) })).warnings, [])
  await assert.rejects(openTree(folder, { ...OPTIONS, system: vanishing(Infinity) }), { code: 'source-incomplete', message: /\/gone\.$/ })
  assert.deepEqual((await openTree(folder, { ...OPTIONS, system: vanishing(Infinity), choice: { rules: ['gone'] } })).warnings, [])
})

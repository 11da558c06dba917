/** The flags of `polycast send` for placing files: their effects on members, and the refusals before anything is fetched. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmod, lstat, lutimes, mkdir, readdir, readFile, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { Cluster, KIB, sampleBytes, type Agent, type CliResult } from '../testing/cluster.ts'

interface Bed {
  readonly cluster: Cluster
  readonly sender: Agent
  readonly member: Agent
  /** Sends with flags; the member is called n1. */
  readonly send: (source: string, ...flags: string[]) => Promise<CliResult>
}

async function makeBed(t: TestContext): Promise<Bed> {
  const cluster = await Cluster.open(t)
  const [sender, member] = await cluster.startAll(['s', 'n1'])
  return {
    cluster,
    sender: sender!,
    member: member!,
    send: (source, ...flags) => sender!.cli('send', source, '--to', 'all', '--no-here', ...flags),
  }
}

const modeOf = async (file: string): Promise<number> => (await lstat(file)).mode & 0o7777
const isRoot = process.getuid?.() === 0

test('a sender and a member', async (t) => {
  const bed = await makeBed(t)
  const part = async (what: string, run: (bed: Bed, t: TestContext) => Promise<void>): Promise<void> => {
    await t.test(what, (inner) => run(bed, inner))
    for (const site of [path.join(bed.cluster.directory, 'site'), bed.member.received('site')])
      await rm(site, { recursive: true, force: true })
    await rm(bed.member.received('plain'), { force: true })
  }
  // This one comes first, because it counts all bytes that the member has received.
  await part('an impossible order is refused with its reason before a byte is fetched', refuses)
  await part('--mode, --owner, --group and --times say whose a file is, who may read it, and how old it is', setsRights)
  await part('the same flags hold for all that is in a directory', setsRightsInDirectory)
  await part('a URL with a token arrives private, and a sticky directory stays sticky', staysClosed)
  await part('a content id or a name is as private as its source, at every node that has it', staysClosedById)
  await part('a directory keeps the files of the machine, --delete removes them, and --replace recreates it', keepsOrRemoves)
  await part('a used id is refused for another build of a directory or of an upload', refusesUsedId)
})

async function refusesUsedId({ cluster, member, send }: Bed): Promise<void> {
  for (const [id, flags] of Object.entries({ directory: [], upload: ['--upload'] })) {
    const sendBuild = async (build: string, ...more: string[]): ReturnType<Bed['send']> =>
      send(path.dirname(await cluster.file('site/index', Buffer.from(build))), '--dest', id, '--id', id, ...flags, ...more)
    for (const { code, stderr } of [await sendBuild('build 1'), await sendBuild('build 1')]) assert.equal(code, 0, stderr)
    for (const { code, stderr } of [await sendBuild('build 2'), await sendBuild('build 2', '--detach')])
      assert.deepEqual([code, /another content|belongs to another delivery/.test(stderr)], [2, true], stderr)
    assert.equal(await readFile(member.received(`${id}/index`), 'utf8'), 'build 1')
  }
}

async function setsRights({ cluster, member, send }: Bed): Promise<void> {
  const file = await cluster.file('app.conf', Buffer.from('port 80\n'))
  await utimes(file, 1_000_000_000, 1_000_000_000)
  const [plain, dressed] = [member.received('plain'), member.received('dressed')]
  assert.equal((await send(file, '--dest', 'plain')).code, 0)
  assert.ok((await lstat(plain)).mtimeMs > 1_500_000_000_000, 'it is as new as it is here')
  const owners = isRoot ? ['--owner', 'nobody', '--group', '4321'] : []
  const sent = await send(file, '--dest', 'dressed', '--mode', '0640', '--times', ...owners)
  assert.equal(sent.code, 0, sent.stdout + sent.stderr)
  assert.equal(await modeOf(dressed), 0o640)
  assert.equal((await lstat(dressed)).mtimeMs, 1_000_000_000_000)
  if (isRoot) assert.deepEqual([(await lstat(dressed)).uid, (await lstat(dressed)).gid], [65534, 4321])
  const early = new Date('1965-07-13T19:57:00Z')
  const album = path.dirname(await cluster.file('album/photo', Buffer.from('1')))
  await symlink('photo', path.join(album, 'link'))
  for (const name of ['photo', 'link', '']) await lutimes(path.join(album, name), early, early)
  for (const flags of [[], ['--upload']]) {
    const dest = `early${flags.length}`
    assert.equal((await send(album, '--dest', dest, '--times', ...flags)).code, 0)
    assert.equal((await send(path.join(album, 'photo'), '--dest', `${dest}.jpg`, '--times', ...flags)).code, 0)
    for (const name of ['', '/photo', '/link', '.jpg']) assert.deepEqual((await lstat(member.received(dest + name))).mtime, early, name)
  }
}

async function setsRightsInDirectory({ cluster, member, send }: Bed): Promise<void> {
  const page = await cluster.file('site/css/page.css', Buffer.from('p {}\n'))
  await chmod(page, 0o600)
  await symlink('css/page.css', path.join(cluster.directory, 'site/style'))
  const all = ['site', 'site/css', 'site/css/page.css', 'site/style']
  for (const name of all) await lutimes(path.join(cluster.directory, name), 1_000_000_000, 1_000_000_000)
  const owners = isRoot ? ['--owner', '65534', '--group', '4321'] : []
  const sent = await send(path.join(cluster.directory, 'site'), '--dest', 'site', '--mode', '640', '--times', ...owners)
  assert.equal(sent.code, 0, sent.stdout + sent.stderr)
  assert.equal(await modeOf(member.received('site/css/page.css')), 0o640)
  assert.equal(await modeOf(member.received('site/css')), 0o750, 'who may read a directory may enter it')
  for (const name of all) {
    const { uid, gid, mtimeMs } = await lstat(member.received(name))
    assert.equal(mtimeMs, 1_000_000_000_000, name)
    if (isRoot) assert.deepEqual([uid, gid], [65534, 4321], name)
  }
  await chmod(path.join(cluster.directory, 'site'), 0o700)
  assert.equal((await send(path.join(cluster.directory, 'site'), '--dest', 'private')).code, 0)
  assert.equal(await modeOf(member.received('private')), 0o700, 'a private directory stays one')
  assert.equal((await send(path.join(cluster.directory, 'site'), '--dest', 'site')).code, 0)
  assert.equal(await modeOf(member.received('site')), 0o750, 'and one that others could enter does not close')
}

async function staysClosedById({ cluster, sender, member }: Bed, t: TestContext): Promise<void> {
  const server = createServer(({ url }, response) => response.end(url)).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const [key, page] = [await cluster.file('id/key', Buffer.from('id key')), await cluster.file('id/page', Buffer.from('id page'))]
  await Promise.all([chmod(key, 0o640), chmod(page, 0o644), chmod(path.dirname(key), 0o700)])
  let count = 0
  const sendTo = async (from: Agent, to: Agent, source: string, placing = {}): Promise<[id: string, mode: number]> => {
    const dest = `by-id-${count++}`
    const { contentId } = await from.send(source, { selector: `name=${to.name}`, dest, placing })
    return [contentId!, await modeOf(to.received(dest))]
  }
  const open = (await sendTo(sender, member, `${url}/open`))[1]
  const sources = { [key]: 0o640, [page]: open, [path.dirname(key)]: 0o700, [`${url}/plain`]: open, [`${url}/key?token=example`]: 0o600 }
  for (const [source, mode] of Object.entries(sources)) {
    // Only the provider knows the source.
    const [id] = await sendTo(sender, sender, source)
    assert.equal((await sendTo(member, member, id))[1], mode, source)
    const output = path.join(cluster.directory, `by-id-${count++}`)
    await member.get(id, { output })
    assert.equal((await modeOf(output)) & 0o077, mode & 0o077, source)
  }

  const [signed] = await sendTo(sender, member, `${url}/other?token=example`, { mode: '0644' })
  assert.deepEqual(await sendTo(member, sender, signed), [signed, 0o600])
  assert.deepEqual(await sendTo(member, sender, signed, { mode: '0644' }), [signed, 0o644])

  const [id] = await sendTo(sender, sender, key)
  assert.equal((await sender.cli('name', 'set', 'key', id)).code, 0)
  assert.deepEqual(await sendTo(member, member, 'name:key'), [id, 0o640])
  await chmod(key, 0o644)
  await sendTo(sender, sender, key)
  assert.deepEqual(await sendTo(sender, member, 'name:key'), [id, open])
}

async function staysClosed({ cluster, member, send }: Bed, t: TestContext): Promise<void> {
  const server = createServer((_request, response) => response.end('key')).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/tls.key?token=example`
  assert.equal((await send(url, '--dest', 'plain')).code, 0)
  assert.equal(await modeOf(member.received('plain')), 0o600)
  const output = path.join(cluster.directory, 'got.key')
  await member.api('POST', '/v1/gets?reply=end', { source: url, output })
  assert.equal(await modeOf(output), 0o600)
  const site = path.dirname(await cluster.file('site/index', Buffer.from('1')))
  await chmod(site, 0o1777)
  assert.equal((await send(site, '--dest', 'site')).code, 0)
  assert.equal(await modeOf(member.received('site')), 0o1777)
}

async function keepsOrRemoves({ cluster, member, send }: Bed): Promise<void> {
  await cluster.file('site/index', Buffer.from('v1\n'))
  const [source, site] = [path.join(cluster.directory, 'site'), member.received('site')]
  const putOwn = async (): Promise<void> => {
    await mkdir(path.join(site, 'uploads'), { recursive: true })
    await writeFile(path.join(site, 'uploads/photo'), 'of a customer')
  }
  await putOwn()
  assert.equal((await send(source, '--dest', 'site')).code, 0)
  assert.deepEqual((await readdir(site)).toSorted(), ['index', 'uploads'])
  const { ino } = await lstat(site)
  const deleted = await send(source, '--dest', 'site', '--delete')
  assert.match(deleted.stdout, /1 file removed/)
  assert.deepEqual(await readdir(site), ['index'])
  assert.equal((await lstat(site)).ino, ino, 'it is the same directory')
  await putOwn()
  const replaced = await send(source, '--dest', 'site', '--replace')
  assert.match(replaced.stdout, /1 file removed/)
  assert.deepEqual(await readdir(site), ['index'])
  assert.notEqual((await lstat(site)).ino, ino, 'it is another directory')
  const [, folder = ''] = /1 file made or edited there rescued to (.*)/.exec(replaced.stdout) ?? []
  assert.equal(await readFile(path.join(folder, site, 'uploads/photo'), 'utf8'), 'of a customer')
  await putOwn()
  const replacing = [source, '--dest', 'site', '--replace', '--exclude', '/uploads/'] as const
  assert.match((await send(...replacing)).stdout, /updated file by file, because the excluded .*uploads stays/)
  assert.deepEqual(await readdir(path.join(site, 'uploads')), ['photo'])
  assert.match((await send(...replacing, '--delete')).stderr, /--allow excluded-removed/)
  assert.deepEqual(await readdir(path.join(site, 'uploads')), ['photo'])
  assert.doesNotMatch((await send(...replacing, '--delete', '--allow', 'excluded-removed')).stdout, /rescued/)
  assert.deepEqual(await readdir(site), ['index'])
}

async function refuses({ cluster, member, send }: Bed, t: TestContext): Promise<void> {
  const file = await cluster.file('app.bin', sampleBytes('refused', 300 * KIB))
  await cluster.file('site/index', Buffer.from('v1\n'))
  const site = path.join(cluster.directory, 'site')
  await mkdir(member.received('site/data'), { recursive: true })
  await writeFile(member.received('plain'), 'a file')
  spawnSync('mkfifo', [member.received('pipe')])
  const cases: [args: string[], code: number, reason: RegExp][] = [
    [[file, '--mode', '999'], 2, /--mode 999 is not permission bits in octal, such as 0640/],
    [[file, '--owner', 'web:www'], 2, /--owner web:www is not one user/],
    [[file, '--delete'], 2, /for directories, and the source is a file/],
    [[file, '--replace'], 2, /for directories, and the source is a file/],
    [[file, '--owner', 'no-such-user'], 3, /this machine has no user no-such-user/],
    [[file, '--group', 'no-such-group'], 3, /this machine has no group no-such-group/],
    [[file, '--dest', 'pipe'], 3, /a device, a pipe or a socket, which no delivery replaces/],
    [[file, '--dest', 'site'], 3, /is a directory, but the source is a file/],
  ]
  const volume = member.received('site/data')
  const isMounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', volume]).status === 0
  if (isMounted) cases.push([[site, '--replace'], 3, /something is mounted at .*site\/data/])
  else t.diagnostic('NOT TESTED: mounting a small tmpfs needs root and CAP_SYS_ADMIN')
  try {
    for (const [[source = '', ...flags], code, reason] of cases) {
      const { code: found, stdout, stderr } = await send(source, ...flags)
      assert.match(stdout + stderr, reason)
      assert.equal(found, code, flags.join(' '))
    }
  } finally {
    if (isMounted) spawnSync('umount', [volume])
  }
  assert.equal(await member.metric('polycast_swarm_received_bytes_total'), 0)
  assert.match((await send(site, '--dest', 'plain')).stdout, /there is a file of this machine, and the source is a directory/)
  assert.deepEqual((await readdir(member.received('.'))).toSorted(), ['pipe', 'plain', 'site'])
  assert.equal(await readFile(member.received('plain'), 'utf8'), 'a file')
}

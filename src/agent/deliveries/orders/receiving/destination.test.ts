import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { mkdir, mkdtemp, realpath, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import test from 'node:test'
import * as fc from 'fast-check'
import { isPolycastError } from '../../../../system/errors.ts'
import { closedParentWarning, resolveDestination, resolveWithin } from './destination.ts'

const AS_ROOT = { skip: process.geteuid?.() !== 0 && 'NOT RUN: only root can give a link to another user' }

interface Place {
  root: string
  outside: string
  to: (dest: string, createDirectories?: boolean) => Promise<string>
}

/** A root with a directory `in`, a link `out` that leads outside, and a link `within` that doesn't. */
async function place(t: { after: (clean: () => Promise<void>) => void }): Promise<Place> {
  const directory = await realpath(await mkdtemp(join(tmpdir(), 'polycast-dest-')))
  t.after(() => rm(directory, { recursive: true, force: true }))
  const [root, outside] = [join(directory, 'root'), join(directory, 'outside')]
  await mkdir(join(root, 'in'), { recursive: true })
  await mkdir(outside)
  await symlink(outside, join(root, 'out'))
  await symlink('in', join(root, 'within'))
  await writeFile(join(root, 'file'), 'x')
  return {
    root,
    outside,
    to: (dest, createDirectories = false) => resolveDestination([root], { dest, name: 'app.bin', createDirectories }),
  }
}

function failsWith(code: string): (error: unknown) => boolean {
  return (error) => isPolycastError(error) && error.code === code
}

test('a destination below the root resolves to its absolute path', async (t) => {
  const { root, to } = await place(t)
  assert.equal(await to('a'), join(root, 'a'))
  assert.equal(await to(''), join(root, 'app.bin'))
  assert.equal(await to('in/'), join(root, 'in', 'app.bin'))
  assert.equal(await to('in/b'), join(root, 'in', 'b'))
  assert.equal(await to('within/b'), join(root, 'in', 'b'), 'a link that stays inside')
  assert.equal(await to(join(root, 'in', 'b')), join(root, 'in', 'b'))
  assert.equal(await to('./in//b'), join(root, 'in', 'b'))
})

test('when / is one of the roots, the first root only serves as the base of relative paths', async (t) => {
  const { root, outside } = await place(t)
  const to = (dest: string) => resolveDestination([root, '/'], { dest, name: 'app', createDirectories: false, isTree: true })
  assert.equal(await to('out/b'), join(outside, 'b'))
  assert.equal(await to(root), root)
  await assert.rejects(to('/.'), failsWith('dest-is-root'))
})

test('destinations that lead out of the root are refused', async (t) => {
  const { root, outside, to } = await place(t)
  for (const dest of [
    '../x',
    'in/../../x',
    '/etc/passwd',
    outside,
    join(outside, 'x'),
    `${root}x/y`,
    'out/x',
    'a\0b',
    'a\nb',
    'in/../x',
    'x'.repeat(5000),
  ]) {
    await assert.rejects(to(dest), failsWith('dest-outside-root'), dest)
    await assert.rejects(to(dest, true), failsWith('dest-outside-root'), dest)
  }
})

test('each refusal names its own cause, also for a limited token', async (t) => {
  const { root, to } = await place(t)
  await assert.rejects(to('/etc/x'), { message: `The destination /etc/x is outside the allowed directories (option dest-roots): ${root}.` })
  await assert.rejects(to('out/x'), { message: /^A symbolic link leads out\/x out of/ })
  for (const dest of ['file/x', 'file/a/x']) await assert.rejects(to(dest), { message: /root\/file is on the way .* not a directory/ })
  const limited = (dest: string): Promise<unknown> =>
    resolveWithin({ destRoots: [root], realDataDirectory: '/data' }, { dest, name: 'f', createDirectories: false }, ['in'])
  await assert.rejects(limited('other'), { message: /directories: the token may write only below in\.$/ })
  for (const resolve of [to, limited]) {
    await assert.rejects(resolve('in\r'), { message: 'The destination "in\\r" contains a control character.' })
    await assert.rejects(resolve('in/../in/x'), { message: /contains "\.\."/ })
    await assert.rejects(resolve('x'.repeat(5000)), { message: /^The destination x{200}… is longer than/ })
  }
})

test('a destination is refused if it is the root itself, passes through a file, or lies in a missing directory', async (t) => {
  const { root, to } = await place(t)
  await assert.rejects(to('.'), failsWith('dest-exists-as-directory'))
  await assert.rejects(to(root), failsWith('dest-exists-as-directory'))
  await assert.rejects(to('file/x'), failsWith('dest-missing-directory'))
  await assert.rejects(to('new/x'), failsWith('dest-missing-directory'))
})

test('missing directories are created only where that is asked for, never through a link that leads out', async (t) => {
  const { root, outside, to } = await place(t)
  assert.equal(await to('new/deep/x', true), join(root, 'new', 'deep', 'x'))
  assert.ok((await stat(join(root, 'new', 'deep'))).isDirectory())
  await assert.rejects(to('out/new/x', true), failsWith('dest-outside-root'))
  await assert.rejects(stat(join(outside, 'new')))
  await assert.rejects(to('file/new/x', true), failsWith('dest-missing-directory'))
  await symlink('nowhere/deep', join(root, 'broken'))
  await assert.rejects(to('broken/x', true), { code: 'dest-missing-directory', message: /root\/broken / })
})

test('created directories follow the umask, with a warning if it closes them, but are open to an ordered owner or group', async (t) => {
  const { root } = await place(t)
  const before = process.umask()
  t.after(() => void process.umask(before))
  const cases = [
    [0o077, {}, 0o700],
    [0o077, { owner: 'www' }, 0o755],
    [0o027, { group: 'www' }, 0o755],
    [0o002, {}, 0o775],
  ] as const
  for (const [index, [umask, placing, mode]] of cases.entries()) {
    process.umask(umask)
    const path = await resolveDestination([root], { dest: `${index}/deep/`, name: 'app.bin', createDirectories: true, placing })
    for (const made of [`${index}`, `${index}/deep`]) assert.equal(fs.statSync(join(root, made)).mode & 0o777, mode)
    assert.match((await closedParentWarning(dirname(path))) ?? 'none', mode === 0o700 ? /0\/deep has the permissions 0700/ : /^none$/)
  }
})

test("in a sticky directory, another user's link is not followed, at the end of a path or on the way", AS_ROOT, async (t) => {
  const { root, to } = await place(t)
  fs.chmodSync(root, 0o1777)
  await symlink('in/profile', join(root, 'planted'))
  await symlink('within/x', join(root, 'by-way-of'))
  const dests = ['planted', 'within/x', 'by-way-of']
  assert.deepEqual(await Promise.all(dests.map((dest) => to(dest))), [join(root, 'in/profile'), join(root, 'in/x'), join(root, 'in/x')])
  for (const link of ['planted', 'within']) fs.lchownSync(join(root, link), 4321, 4321)
  for (const dest of dests) await assert.rejects(to(dest), { code: 'dest-not-writable', message: /belongs to the user 4321/ })
  fs.chmodSync(root, 0o755)
  fs.chownSync(join(root, 'in'), 4321, 4321)
  assert.equal(await to('planted'), join(root, 'in/profile'))
})

test('absolute destinations may be below any root, relative ones are below the first', async (t) => {
  const { root, outside } = await place(t)
  const to = (dest: string): Promise<string> => resolveDestination([root, outside], { dest, name: 'n', createDirectories: false })
  assert.equal(await to(join(outside, 'x')), join(outside, 'x'))
  assert.equal(await to('x'), join(root, 'x'))
})

test('a destination that is a link is followed if it points below a root, even to a missing path, and refused otherwise', async (t) => {
  const { root, outside, to } = await place(t)
  const link = async (target: string, name: string): Promise<void> => symlink(target, join(root, name))
  await link('file', 'to-file')
  await link('../file', 'in/up')
  await link('in/new', 'to-new')
  await link(join(outside, 'x'), 'to-outside')
  await link('gone/x', 'to-nowhere')
  await link('loop', 'loop')
  assert.equal(await to('to-file'), join(root, 'file'))
  assert.equal(await to('in/up'), join(root, 'file'))
  assert.equal(await to('to-new'), join(root, 'in', 'new'))
  assert.equal(await to('within'), join(root, 'in'))
  for (const dest of ['to-outside', 'out']) await assert.rejects(to(dest), failsWith('dest-outside-root'), dest)
  await assert.rejects(to('to-nowhere'), failsWith('dest-missing-directory'))
  await assert.rejects(to('loop'), failsWith('dest-not-writable'))
})

test('a content keeps its own name, whatever characters and bytes are in it', async (t) => {
  const { root } = await place(t)
  for (const name of ['Icon\r', 'a\nb', 'Caf\udce9.txt']) {
    assert.equal(await resolveDestination([root], { dest: 'in/', name, createDirectories: false }), join(root, 'in', name))
  }
})

test('fuzz: no destination leads out of the root', async (t) => {
  const { root, to } = await place(t)
  const part = fc.oneof(fc.constantFrom('..', '.', '', 'in', 'out', 'within', '~', '%2e%2e', '/', '\\', '\0', 'a'), fc.string())
  const dests = fc.array(part, { maxLength: 6 }).map((parts) => parts.join('/'))
  await fc.assert(
    fc.property(dests, async (dest) => {
      const path = await to(dest).catch((error: unknown) => {
        assert.ok(isPolycastError(error), String(error))
        return undefined
      })
      if (path !== undefined) assert.ok(path.startsWith(`${root}/`), path)
    }),
    { numRuns: 300 },
  )
})

test('no destination lies behind a link in a release', async (t) => {
  const { root, to } = await place(t)
  await mkdir(join(root, 'app/releases/r1'), { recursive: true })
  await writeFile(join(root, 'app/.polycast-releases.json'), '{}')
  await symlink('releases/r1', join(root, 'app/current'))
  await symlink('../../../in', join(root, 'app/releases/r1/data'))
  await symlink(join(root, 'app/current/data'), join(root, 'detour'))
  for (const dest of ['app/current/data', 'app/releases/r1/data/db', 'app/current/data/new/db', 'detour/db'])
    await assert.rejects(to(dest, true), failsWith('dest-behind-release-link'), dest)
  await assert.rejects(stat(join(root, 'in/new')), { code: 'ENOENT' })
  assert.equal(await to('app/current/notes'), join(root, 'app/releases/r1/notes'))
})

test('a root is the destination only of several sources whose rules exclude its other entries', async (t) => {
  const { root } = await place(t)
  const placing = { spare: ['/*', '!/a', '!/in'], delete: true }
  const attributes = { hasSeveralSources: true } as const
  const request = { dest: '.', name: 'a', createDirectories: false, isTree: true, attributes, placing }
  assert.equal(await resolveDestination([root], request), root)
  assert.equal((await resolveWithin({ destRoots: [root], realDataDirectory: '/data' }, request, [root])).path, root)
  await assert.rejects(resolveWithin({ destRoots: [root], realDataDirectory: '/data' }, request, ['in']), failsWith('dest-outside-root'))
  await assert.rejects(resolveDestination([root, join(root, 'in')], request), failsWith('dest-is-root'))
  const others = [{ attributes: {} }, { placing: { delete: true } }, { placing: { ...placing, replace: true } }]
  for (const other of [...others, { steps: { isRelease: true } } as const])
    await assert.rejects(resolveDestination([root], { ...request, ...other }), failsWith('dest-is-root'))
})

test("the agent's own state is no destination, also not by a link or a new directory, and its folder files is one", async (t) => {
  const { root } = await place(t)
  const data = join(root, 'in')
  await mkdir(join(data, 'trust'))
  await symlink('in/trust', join(root, 'secrets'))
  await symlink('in/api-token', join(root, 'token'))
  const to = (dest: string, more: object = {}, destRoots = [root]): Promise<unknown> =>
    resolveWithin({ destRoots, realDataDirectory: data }, { dest, name: 'f', createDirectories: true, ...more }, undefined)
  for (const dest of ['in/program', 'in/program/consent/x', 'within/catalog', 'in/catalog.new', 'secrets/node.key', 'token'])
    await assert.rejects(to(dest), failsWith('dest-not-writable'), dest)
  await assert.rejects(to('in', { placing: { replace: true } }), failsWith('dest-not-writable'))
  await assert.rejects(to('node.key', {}, [join(data, 'trust')]), failsWith('dest-not-writable'))
  assert.deepEqual(fs.readdirSync(data), ['trust'])
  for (const dest of ['in/files/program', 'in/programs', 'program']) await to(dest)
})

/** All ways of writing give entries the same rights. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { OutputOptions } from '../open-job.ts'
import { writeOutput } from '../output.ts'
import { asNobody, NOBODY } from '../testing/as-nobody.ts'
import { koffi, readableBy } from '../testing/attributes.ts'
import { previewOf, SampleHost, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'
import { MIN_BATCH_ENTRIES } from './file-batches.ts'

const [ACCESS, DEFAULT, CAPABILITY] = ['system.posix_acl_access', 'system.posix_acl_default', 'security.capability']
/** `cap_net_bind_service=ep`, in revision 2 of the kernel's format. */
const MAY_BIND = Buffer.from('0100000200040000000000000000000000000000', 'hex')
const onlyRoot = { skip: (process.getuid?.() !== 0 || koffi === undefined) && 'NOT RUN: this needs root and koffi' }
const FILLERS = Object.fromEntries(Array.from({ length: MIN_BATCH_ENTRIES }, (_, index) => [`more/${index}`, '']))

function makeBed(context: TestContext) {
  const root = temporaryDirectory(context)
  const [site, host] = [join(root, 'site'), new SampleHost(temporaryDirectory(context))]
  const deliver = async (files: Files, options: OutputOptions = {}) =>
    (await writeOutput(treeOf(files), site, { overwrite: true, ...options }, host)).files
  return { root, site, host, deliver, at: (path: string) => join(site, path) }
}

test('replace gives the same access lists, capabilities and groups as a plain delivery', onlyRoot, async (context) => {
  for (const fillers of [{}, FILLERS]) {
    const results = []
    for (const placing of [{}, { replace: true }]) {
      const { site, deliver, at } = makeBed(context)
      await deliver({ ...fillers, server: { mode: 0o755, text: 'v1' }, 'sub/listed': 'v1', 'sub/plain': 'v1' })
      fs.chownSync(site, 0, 33)
      fs.chmodSync(site, 0o2750)
      const attributes = [
        ['', DEFAULT, readableBy(33)],
        ['sub', DEFAULT, readableBy(34)],
        ['sub/listed', ACCESS, readableBy(35)],
        ['server', CAPABILITY, MAY_BIND],
      ] as const
      if (!attributes.every(([path, name, value]) => koffi!.set(at(path), name, value)))
        return context.skip('NOT TESTED: no access lists here')
      const files = { server: { mode: 0o755, text: 'v2' }, 'sub/listed': 'v2', 'sub/plain': 'v2', 'sub/new': 'v2', 'fresh/new': 'v2' }
      await deliver({ ...fillers, ...files }, { placing })
      const describe = (path: string): unknown[] => {
        const { mode, gid } = fs.statSync(at(path))
        return [path, mode.toString(8), gid, ...[ACCESS, DEFAULT, CAPABILITY].map((name) => koffi!.get(at(path), name).toString('hex'))]
      }
      results.push(['', 'sub', 'fresh', ...Object.keys(files)].map(describe))
      assert.deepEqual([koffi!.get(at('server'), CAPABILITY), koffi!.get(at('sub/listed'), ACCESS)], [MAY_BIND, readableBy(35)])
      assert.equal(koffi!.get(at('sub/plain'), ACCESS).length, 0, 'a replaced file gains no list')
      assert.deepEqual([fs.statSync(at('fresh/new')).gid, koffi!.get(at('fresh/new'), ACCESS).length > 0], [33, true])
    }
    assert.deepEqual(results[1], results[0])
  }
})

test('the result and the dry run list the entries that become readable by more users', async (context) => {
  for (const placing of [{}, { replace: true }]) {
    const { site, host, deliver } = makeBed(context)
    const version = (text: string, secret: number, folder: number): Files => ({
      'app.env': { mode: secret, text },
      same: { mode: secret, text: 'same' },
      folder: { directory: folder },
      public: { mode: secret === 0o600 ? 0o604 : 0o644, text },
    })
    assert.equal((await deliver(version('v1', 0o600, 0o700))).opened, undefined)
    const opened = { count: 3, paths: ['app.env', 'folder', 'same'] }
    assert.deepEqual((await previewOf(treeOf(version('v2', 0o640, 0o755)), site, { placing }, host)).preview.opened, opened)
    assert.deepEqual((await deliver(version('v2', 0o640, 0o755), { placing })).opened, opened)
    assert.equal((await deliver(version('v3', 0o600, 0o700), { placing })).opened, undefined)
  }
})

test('a directory closes before its private files come into it', async (context) => {
  const { site, host, deliver, at } = makeBed(context)
  await deliver({ 'keys/old': 'v1' })
  const source = treeOf({ keys: { directory: 0o700 }, 'keys/new': 'v2' })
  const modes: number[] = []
  // The source is told of its files when they have their places.
  const liesIn = async (): Promise<void> => void modes.push(fs.statSync(at('keys')).mode & 0o777)
  await writeOutput(Object.assign(source, { liesIn }), site, { overwrite: true }, host)
  assert.deepEqual(modes, [0o700])
})

test("a private file is not written into another user's file that stays readable", onlyRoot, (context) => {
  const { root, site, at } = makeBed(context)
  fs.mkdirSync(site)
  fs.chownSync(root, NOBODY, NOBODY)
  fs.writeFileSync(at('key'), 'old')
  fs.chmodSync(at('key'), 0o666)
  fs.chmodSync(root, 0o755)
  const order = { dest: at('key'), records: join(root, 'records'), source: 'secret' }
  assert.match(String(asNobody({ ...order, placing: { mode: '0600' } }).error), /more-readable.*in-place/)
  assert.equal(fs.readFileSync(at('key'), 'utf8'), 'old')
  assert.equal(asNobody(order).error, undefined)
})

test('a directory that a container has mounted is updated in place instead of being replaced', onlyRoot, async (context) => {
  const { root, site, deliver } = makeBed(context)
  await deliver({ old: 'v1' })
  fs.mkdirSync(join(root, 'volume'))
  const script = 'mount --bind "$0" "$1" && echo mounted && read _ && ls "$1"'
  const container = spawn('unshare', ['-m', 'sh', '-c', script, site, join(root, 'volume')], { stdio: ['pipe', 'pipe', 'ignore'] })
  context.after(() => container.kill())
  const [said] = (await Promise.race([once(container.stdout, 'data'), once(container, 'close')]).catch(() => [])) as unknown[]
  if (String(said) !== 'mounted\n') return context.skip('NOT TESTED: no mount namespace can be made here')
  const { warnings } = await deliver({ new: 'v2' }, { placing: { replace: true } })
  container.stdin.end('\n')
  const [[listed]] = await Promise.all([once(container.stdout, 'data'), once(container, 'close')])
  assert.equal(String(listed), 'new\n')
  assert.match(warnings?.join() ?? '', /updated file by file/)
})

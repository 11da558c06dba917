import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, test } from 'node:test'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { spawnSync } from 'node:child_process'
import { Selection } from '../../../outputs/selection.ts'
import { mount, temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { SourceWatch } from './watch-source.ts'
import type { SourceWatchOptions } from './watch-source.ts'

/** So long that only an event can end the test. */
const NEVER_MS = 3_600_000
const PATIENT = { timeout: 120_000 }
const LINUX = { ...PATIENT, skip: process.platform !== 'linux' && 'open files are found in /proc' }

interface Watched {
  readonly told: string[]
  readonly source: SourceWatch
  stamp: string
  /** Makes a change, and waits until it is reported. */
  notices(change: () => void): Promise<void>
  /** Makes a change, which must not be reported. */
  ignores(change: () => void): Promise<void>
  /** Acts as a delivery does. Returns the rules for the files that are held back. */
  deliver(): string[]
}

async function watching(context: TestContext, path: string, options: Partial<SourceWatchOptions> = {}): Promise<Watched> {
  const told: string[] = []
  const source = new SourceWatch(path, { pauseMs: 1, signal: context.signal, tell: (text) => told.push(text), ...options })
  context.after(() => source.close())
  const watched: Watched = {
    told,
    source,
    stamp: (await source.now()) ?? '',
    async notices(change) {
      // Before anybody waits, as during a delivery.
      change()
      const next = await source.next(watched.stamp)
      assert.notEqual(next, watched.stamp)
      watched.stamp = next
    },
    async ignores(change) {
      change()
      assert.equal(await source.next(watched.stamp, 150), watched.stamp)
    },
    deliver() {
      const rules = source.take()
      source.wasRead()
      return rules
    },
  }
  return watched
}

function write(path: string, text: string): void {
  fs.mkdirSync(dirname(path), { recursive: true })
  fs.writeFileSync(path, text)
}

function saveByRename(path: string, text: string): void {
  write(`${path}.tmp`, text)
  fs.renameSync(`${path}.tmp`, path)
}

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await delay(5)
}

const noEvents = (): ReturnType<NonNullable<SourceWatchOptions['watch']>> => ({ close: () => undefined, on: () => undefined as never })

describe('the watch over a source', { concurrency: true }, () => {
  for (const [how, options] of Object.entries({
    'by events': { lookEveryMs: NEVER_MS },
    'without events': { watch: noEvents, lookEveryMs: 5 },
  })) {
    test(`every kind of change in a directory is noticed ${how}`, PATIENT, async (context) => {
      const site = join(temporaryDirectory(context), 'site')
      write(join(site, 'a'), 'one')
      fs.utimesSync(join(site, 'a'), 1, 1)
      const watched = await watching(context, site, options)
      const odd = Buffer.concat([Buffer.from(`${site}/`), Buffer.of(0xff)])
      for (const change of [
        () => (write(join(site, 'a'), 'two'), fs.utimesSync(join(site, 'a'), 1, 1)),
        () => saveByRename(join(site, 'a'), 'six'),
        () => fs.chmodSync(join(site, 'a'), 0o755),
        () => write(join(site, 'new/deep/b'), 'one'),
        () => write(join(site, 'new/deep/b'), 'two'),
        () => fs.renameSync(join(site, 'new'), join(site, 'moved')),
        () => write(join(site, 'moved/deep/b'), 'six'),
        () => fs.symlinkSync('.', join(site, 'circle')),
        () => fs.mkdirSync(odd),
        () => fs.writeFileSync(Buffer.concat([odd, Buffer.from('/c')]), 'one'),
        () => (write(join(site, 'brief'), ''), fs.rmSync(join(site, 'brief'))),
        () => (fs.renameSync(site, `${site}.old`), write(join(site, 'a'), 'one')),
        () => write(join(site, 'a'), 'two'),
        () => (fs.rmSync(site, { recursive: true }), write(join(site, 'a'), 'one')),
        () => write(join(site, 'a'), 'two'),
      ])
        await watched.notices(change)
      assert.deepEqual(watched.told, [])
    })

    test(`a single file is followed over renames, and a link to where it leads now, ${how}`, PATIENT, async (context) => {
      const directory = temporaryDirectory(context)
      const [file, other] = [join(directory, 'app.conf'), join(directory, 'elsewhere/app.conf')]
      write(file, 'one')
      write(other, 'one')
      const watched = await watching(context, file, options)
      for (const text of ['two', 'six']) await watched.notices(() => saveByRename(file, text))
      await watched.notices(() => (fs.rmSync(file), fs.symlinkSync(other, file)))
      for (const text of ['two', 'six']) await watched.notices(() => saveByRename(other, text))
    })

    test(`excluded files are no change until the rules change, ${how}`, PATIENT, async (context) => {
      const site = temporaryDirectory(context)
      for (const name of ['a', 'cache/b', 'sub/c']) write(join(site, name), 'one')
      write(join(site, '.polycastignore'), '\ufeffcache/\r\n')
      const watched = await watching(context, site, { ...options, exclude: ['*.log'] })
      await watched.ignores(() => ['cache/b', 'sub/cache/d', 'new.log'].forEach((name) => write(join(site, name), 'two')))
      await watched.ignores(() => fs.rmSync(join(site, 'cache'), { recursive: true }))
      await watched.notices(() => saveByRename(join(site, '.polycastignore'), 'a\n'))
      await watched.ignores(() => write(join(site, 'a'), 'two'))
      await watched.notices(() => write(join(site, 'sub/cache/d'), 'six'))
    })

    test(`the targets of links count only where links are copied, ${how}`, PATIENT, async (context) => {
      const at = join.bind(undefined, temporaryDirectory(context))
      for (const name of ['site/a', 'blob', 'shared/b']) write(at(name), 'one')
      for (const name of ['blob', 'shared', 'site']) fs.symlinkSync(at(name), at('site', name))
      const plain = await watching(context, at('site'), options)
      const copying = await watching(context, at('site'), { ...options, copyLinks: true })
      for (const text of ['two', 'six']) await copying.notices(() => saveByRename(at('blob'), text))
      await copying.notices(() => write(at('shared/b'), 'two'))
      await plain.ignores(() => undefined)
    })
  }

  test('reading the source and changing its neighbours is no change', PATIENT, async (context) => {
    const directory = temporaryDirectory(context)
    write(join(directory, 'site/a'), 'one')
    const { source, stamp } = await watching(context, join(directory, 'site'), { lookEveryMs: 5 })
    fs.readFileSync(join(directory, 'site/a'))
    write(join(directory, 'other'), 'one')
    assert.equal(await source.next(stamp, 100), stamp)
  })

  test('a missing source is said once and waited for, also where a new try is due', PATIENT, async (context) => {
    const site = join(temporaryDirectory(context), 'build/site')
    write(join(site, 'a'), 'one')
    const { source, stamp, told } = await watching(context, site, { lookEveryMs: 5 })
    fs.rmSync(dirname(site), { recursive: true })
    const next = source.next(stamp, 0)
    await until(() => told.length > 0)
    assert.equal(await Promise.race([next, delay(100, 'waiting')]), 'waiting')
    write(join(site, 'a'), 'two')
    assert.notEqual(await next, stamp)
    assert.deepEqual(told, [`${site} is missing; nothing is delivered until it is back`])
  })

  test('a directory without files is said once and waited for, at the start and later', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    const watched = await watching(context, site, { lookEveryMs: 5 })
    assert.equal(watched.stamp, '')
    await watched.notices(() => write(join(site, 'assets/a'), 'one'))
    fs.rmSync(join(site, 'assets/a'))
    const next = watched.source.next(watched.stamp, 0)
    await until(() => watched.told.length === 2)
    assert.equal(await Promise.race([next, delay(100, 'waiting')]), 'waiting')
    write(join(site, 'assets/b'), 'two')
    assert.notEqual(await next, watched.stamp)
    assert.deepEqual(
      watched.told,
      Array(2).fill(`${site} has no files; nothing is delivered until it has one, unless you give --allow-empty`),
    )
  })

  test('an emptied directory is given out where that is allowed; excluded files do not fill one', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    for (const name of ['a', 'build.log', '.polycastignore']) write(join(site, name), '*.log')
    const allowed = await watching(context, site, { allowEmpty: true })
    const guarded = await watching(context, site)
    await allowed.notices(() => fs.rmSync(join(site, 'a')))
    assert.equal(await guarded.source.now(), undefined)
  })

  test('an event causes a look at one name only, and excluded directories are not watched', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    for (const name of ['a', 'deaf/b', '.git/objects/c']) write(join(site, name), 'one')
    const asked: string[] = []
    const watch: SourceWatchOptions['watch'] = (path, options, listener) => {
      asked.push(String(path))
      return path === join(site, 'deaf') ? noEvents() : fs.watch(path, options, listener)
    }
    const watched = await watching(context, site, { watch, exclude: ['.git'], lookEveryMs: NEVER_MS })
    assert.deepEqual(asked, [dirname(site), site, join(site, 'deaf')])
    write(join(site, 'deaf/b'), 'two')
    await watched.notices(() => saveByRename(join(site, 'a'), 'two'))
    assert.notEqual(await watched.source.now(), watched.stamp, 'only the scan finds the other change')
  })

  test('a file that is open for writing is left out until it is closed', LINUX, async (context) => {
    const site = temporaryDirectory(context)
    const name = 'in [1]/*.iso '
    for (const one of ['a', name]) write(join(site, one), 'one')
    const watched = await watching(context, site)
    watched.deliver()
    const [reader, writer] = [fs.openSync(join(site, 'a'), 'r'), fs.openSync(join(site, name), 'w')]
    await watched.ignores(() => fs.writeSync(writer, 'half'))
    await watched.notices(() => write(join(site, 'a'), 'two'))
    const selection = new Selection(watched.deliver())
    assert.deepEqual(
      ['a', name, 'in [1]/b.iso '].map((path) => selection.excludes(path, false)),
      [false, true, false],
    )
    await watched.notices(() => [reader, writer].forEach((descriptor) => fs.closeSync(descriptor)))
    assert.deepEqual(watched.deliver(), [])
    assert.deepEqual(watched.told, [`${join(site, name)} is open for writing; it is delivered when it is closed`])
  })

  test('an open file holds up a release, a single file, and a directory that has no other', LINUX, async (context) => {
    const site = temporaryDirectory(context)
    for (const name of ['a', 'sub/b']) write(join(site, name), 'one')
    const writer = fs.openSync(join(site, 'sub/b'), 'a')
    const all = [
      await watching(context, site, { isWhole: true }),
      await watching(context, join(site, 'sub/b')),
      await watching(context, join(site, 'sub')),
    ]
    for (const { stamp } of all) assert.equal(stamp, '')
    fs.closeSync(writer)
    for (const watched of all) await watched.notices(() => undefined)
  })

  test('equal bytes are no change where bytes are compared, unless the agent may have read others', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    const file = join(site, 'a')
    write(file, 'one')
    fs.symlinkSync('a', join(site, 'link'))
    const watched = await watching(context, site, { comparesBytes: true, lookEveryMs: NEVER_MS })
    const delivered = async (): Promise<void> => {
      watched.deliver()
      await watched.source.hashed()
      await watched.ignores(() => undefined)
    }
    await delivered()
    await watched.ignores(() => saveByRename(file, 'one'))
    await watched.ignores(() => (fs.rmSync(join(site, 'link')), fs.symlinkSync('a', join(site, 'link')), write(file, 'one')))
    for (const change of [() => write(file, 'two'), () => fs.chmodSync(file, 0o700), () => fs.mkdirSync(join(site, 'new'))]) {
      await watched.notices(change)
      await delivered()
    }
    watched.source.take()
    await watched.notices(() => write(file, 'two'))
  })

  test('the empty directory that an unmounted source leaves counts as missing', PATIENT, async (context) => {
    const site = join(temporaryDirectory(context), 'site')
    fs.mkdirSync(site)
    if (!mount(context, site, '-t', 'tmpfs', 'none')) return
    write(join(site, 'a'), 'one')
    const { source } = await watching(context, site)
    assert.equal(spawnSync('umount', [site]).status, 0)
    const stamp = await source.now()
    // The test's directory expects to unmount something.
    assert.equal(spawnSync('mount', ['-t', 'tmpfs', 'none', site]).status, 0)
    assert.equal(stamp, undefined)
  })

  test('at the limit of inotify that is said once, and changes are still found', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    write(join(site, 'a'), 'one')
    const watch = (): never => {
      throw Object.assign(new Error('System limit for number of file watchers reached'), { code: 'ENOSPC', syscall: 'watch' })
    }
    const watched = await watching(context, site, { watch })
    await watched.notices(() => write(join(site, 'sub/a'), 'one'))
    assert.equal(watched.told.length, 1)
    assert.match(watched.told[0] ?? '', /ENOSPC.*max_user_watches/)
  })

  test('a change is held back for the pause; a source that is never still is given out all the same', PATIENT, async (context) => {
    const site = temporaryDirectory(context)
    write(join(site, 'first'), 'one')
    const abort = new AbortController()
    const patient = await watching(context, site, { pauseMs: NEVER_MS, signal: abort.signal })
    const hasty = await watching(context, site, { pauseMs: 50 })
    const held = assert.rejects(patient.source.next(patient.stamp), { name: 'AbortError' })
    let count = 0
    const writer = setInterval(() => write(join(site, 'log'), String(count++)), 1)
    await hasty.notices(() => undefined).finally(() => clearInterval(writer))
    abort.abort()
    await held
  })
})

test('the time of a check is not after a change that it may have missed', LINUX, async (context) => {
  const site = temporaryDirectory(context)
  write(join(site, 'index'), '1')
  let searchedAt = Infinity
  // The search for writers comes after the look, and is slow on a busy machine.
  const tell = (): void => {
    searchedAt = Date.now()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  }
  const watched = await watching(context, site, { tell })
  watched.deliver()
  const log = fs.openSync(join(site, 'log'), 'w')
  context.after(() => fs.closeSync(log))
  write(join(site, 'index'), '2')
  await watched.source.now()
  assert.ok(searchedAt < Infinity && watched.source.checkedAt! <= searchedAt)
})

/** Setting unchanged files aside gives the same result as planning every file. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { withoutUndefined } from '../../core/lib/testing/without-undefined.ts'
import { casesOf, sampled } from '../../core/lib/testing/sampling.ts'
import { MIN_BATCH_ENTRIES, runBatchHere, type RunBatch } from '../disk/file-batches.ts'
import type { FileList } from '../disk/file-list.ts'
import { writeOutput } from '../output.ts'
import type { Placing } from '../placing.ts'
import { SampleHost, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'

const FILLER = Object.fromEntries(Array.from({ length: MIN_BATCH_ENTRIES }, (_, index) => [`filler/${index}`, `same ${index}`]))
const NAMES = ['a', 'd/b', 'd/c', 'd/e/f']

/** A destination. Only a host with `runBatch` sets files aside. */
function makeSite(context: TestContext, runBatch?: RunBatch) {
  const root = temporaryDirectory(context)
  const site = { path: join(root, 'site'), placed: undefined as FileList | undefined, deliver, recorded }
  const host = Object.assign(new SampleHost(join(root, 'records')), runBatch && { runBatch })
  async function deliver(files: Files, placing: Placing = {}, recent?: FileList, begunAt = Infinity) {
    const extras = {
      liesIn: async (placed: FileList) => void (site.placed = placed),
      takeRecentLooks: () => recent && { paths: recent, looks: recent.looks, begunAt },
    }
    const source = Object.assign(treeOf({ ...FILLER, ...files }), extras)
    return (await writeOutput(source, site.path, { overwrite: true, roots: [root], placing }, host)).files
  }
  async function recorded(): Promise<string[]> {
    const { entries } = (await host.records.read(site.path))!
    return [...entries].flatMap(([path, all]) => all.map((one) => [path, one.kind, one.mode, one.givenMode, one.ownMode].join())).sort()
  }
  return site
}

function listing(directory: string): string[] {
  return (fs.readdirSync(directory, { recursive: true }) as string[]).toSorted().map((name) => {
    const stats = fs.lstatSync(join(directory, name))
    return `${name} ${stats.mode.toString(8)} ${stats.isFile() ? fs.readFileSync(join(directory, name), 'utf8') : ''}`
  })
}

const EDITS: Record<string, (path: string) => void> = {
  none: () => undefined,
  append: (path) => fs.statSync(path).isFile() && fs.appendFileSync(path, '!'),
  chmod: (path) => fs.chmodSync(path, fs.statSync(path).isFile() ? 0o600 : 0o700),
  remove: (path) => fs.rmSync(path, { recursive: true }),
  neighbour: (path) => fs.writeFileSync(`${path}.local`, 'mine'),
}

test(sampled('any sequence of versions and local edits gives the same files, counts and record'), async (context) => {
  const file = fc.record({ mode: fc.constantFrom(0o644, 0o644, 0o755), text: fc.constantFrom('one', 'one', 'two', '') })
  const version = fc.record({
    files: fc.dictionary(fc.constantFrom(...NAMES), file, { minKeys: 2 }),
    placing: fc.constantFrom<Placing>({}, {}, { delete: true }, { mode: '0640' }, { spare: ['c'], delete: true }, { maxDelete: '1%' }),
    edit: fc.tuple(fc.constantFrom(...Object.keys(EDITS)), fc.constantFrom(...NAMES, 'filler/7', 'd/e')),
  })
  const property = fc.property(fc.array(version, { minLength: 4, maxLength: 6 }), async (versions) => {
    const sites = [makeSite(context, runBatchHere), makeSite(context)]
    for (const { files, placing, edit } of versions) {
      const results = []
      for (const site of sites) {
        const outcome = await site.deliver(files, placing).catch((error: Error) => error.message.replace(site.path, ''))
        const placed = site.placed!.nonEmpty().map((index) => site.placed!.pathAt(index).slice(site.path.length))
        results.push([outcome, listing(site.path), placed, await site.recorded()])
        if (fs.existsSync(join(site.path, edit[1]))) EDITS[edit[0]]!(join(site.path, edit[1]))
      }
      assert.deepEqual(results[0], results[1])
    }
  })
  await fc.assert(property, { seed: 7, numRuns: casesOf(25) })
})

test('files that the source has just looked at are not looked at again, unless their directory has become a link', async (context) => {
  const looked: string[] = []
  const site = makeSite(context, (name, ...args) => {
    if (name === 'look') looked.push(...(args[1] as string).split('\0'))
    return runBatchHere(name, ...args)
  })
  await site.deliver({ a: 'one' })
  await site.deliver({ a: 'one' })
  const recent = site.placed!
  assert.equal(recent.count, MIN_BATCH_ENTRIES + 1)
  looked.length = 0
  assert.deepEqual(withoutUndefined(await site.deliver({ a: 'two' }, {}, recent)), {
    written: 1,
    unchanged: MIN_BATCH_ENTRIES,
    removed: 0,
    changedHere: 0,
  })
  assert.deepEqual(looked, ['site', 'site/filler'])

  fs.renameSync(join(site.path, 'filler'), join(site.path, 'moved'))
  fs.symlinkSync('moved', join(site.path, 'filler'))
  assert.equal((await site.deliver({ a: 'two' }, {}, recent)).written, MIN_BATCH_ENTRIES)
  assert.ok(fs.lstatSync(join(site.path, 'filler')).isDirectory())
})

test('looks from before another writer has changed the directory are not used', async (context) => {
  const site = makeSite(context, runBatchHere)
  await site.deliver({ a: 'one', 'd/b': 'ours' })
  await site.deliver({ a: 'one', 'd/b': 'ours' })
  const begunAt = Date.now()
  fs.mkdirSync(join(site.path, 'lock'))
  fs.writeFileSync(join(site.path, 'd/b'), 'theirs')
  fs.rmdirSync(join(site.path, 'lock'))
  await site.deliver({ a: 'two', 'd/b': 'ours' }, {}, site.placed, begunAt)
  assert.equal(fs.readFileSync(join(site.path, 'd/b'), 'utf8'), 'ours')
})

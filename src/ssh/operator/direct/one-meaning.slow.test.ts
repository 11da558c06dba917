/**
 * Random sequences of deliveries and of edits on the host. One destination gets them from the code of an agent, one directly, and one by
 * both ways in turn. All three must have the same trees, rights and counts after each step. Every third sequence delivers a single file.
 * test/features/ssh-one-meaning.test.ts compares whole commands: several sources, dry runs, hooks and events.
 */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { wordedFailure } from '../../../system/output-failure.ts'
import { openTree } from '../../../agent/transfer/data-plane/publishing/tree-source.ts'
import { pathFromBytes } from '../../../core/lib/path-bytes.ts'
import { Random } from '../../../core/lib/random.ts'
import { casesOf, sampled, variationIf } from '../../../core/lib/testing/sampling.ts'
import { DeliveredRecords } from '../../../outputs/delivered.ts'
import { sourceIdOf } from '../../../outputs/hazards/source-lineage.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import { writeOutput } from '../../../outputs/output.ts'
import type { Placing } from '../../../outputs/placing.ts'
import { isRescuing } from '../../../outputs/rescue/rescue-terms.ts'
import { SampleSource } from '../../../outputs/testing/sample-source.ts'
import { NeedsAgent } from './needs-agent.ts'
import { LocalHost, skipWithout, type Tools } from './testing/local-host.ts'

const NAMES = ['a', 'b', 'c.log', '-rf', "it's $(x) *", 'two\nlines\n', 'back\\slash', 'Caf\udce9\udc81', '.hidden', 'long'.repeat(40)]
const TEXTS = ['', 'one', 'two', 'three\n', 'text '.repeat(2000)]
const FILE_MODES = [0o644, 0o644, 0o600, 0o755, 0o664, 0o444]
const DIRECTORY_MODES = [0o755, 0o755, 0o750, 0o777, 0o1777]
const STEPS = 8
/** A host with the least tools runs no agent, so a delivery that needs one ends its sequence. */
const NO_AGENT = Symbol('no agent')

type Way = 'agent' | 'direct' | 'both'

for (const tools of ['gnu', 'busybox', 'bsd', 'least'] as const)
  test(
    variationIf(tools !== 'gnu', sampled(`both ways give the same trees, rights and counts on a host with the tools ${tools}`)),
    { skip: skipWithout(tools) },
    async (t) => {
      const counts = { direct: 0, relayed: 0 }
      const first = Number(process.env['TEST_SEED'] ?? 0)
      for (let seed = first; seed < first + casesOf(tools === 'gnu' ? 60 : 20); seed++) await playSequence(t, tools, seed, counts)
      assert.ok(counts.direct > 3 * counts.relayed, `the direct way has left too much to the agent: ${JSON.stringify(counts)}`)
    },
  )

async function playSequence(t: TestContext, tools: Tools, seed: number, counts: { direct: number; relayed: number }): Promise<void> {
  const [host, random] = [new LocalHost(t, tools), new Random(`${tools} ${seed}`)]
  const source = join(host.sources, 'app')
  const isFile = seed % 3 === 1
  if (!isFile) fs.mkdirSync(source)
  fs.mkdirSync(host.records, { recursive: true, mode: 0o700 })
  const ways: Way[] = tools === 'least' ? ['agent', 'direct'] : ['agent', 'direct', 'both']
  // A link in the place of a destination may lead out of its parent, so each way has two levels of its own.
  for (const way of ways) fs.mkdirSync(host.at(way, 'parent'), { recursive: true })
  // Without `stat`, no time is known.
  const hasTimes = tools !== 'least' && random.below(3) === 0
  for (let step = 0; step < STEPS; step++) {
    const dests = ways.map((way) => host.at(way, 'parent/app'))
    if (isFile) editFile(source, dests, random, tools)
    else editTree(source, step === 0 ? [] : dests, random, tools)
    const placing = placingOf(random, hasTimes, isFile)
    const exclude = random.below(5) === 0 && !isFile ? ['*.log'] : []
    const isDirectInTurn = random.below(2) === 0
    const results: unknown[] = []
    for (const way of ways) {
      const byAgent = (): Promise<unknown> => writeAsAgent(host, `${way}/parent/app`, placing, exclude)
      const before = treeAt(host.at(way), hasTimes)
      const directly = async (): Promise<unknown> => {
        try {
          const { files } = await host.send('app', `${way}/parent/app`, { placing, exclude })
          counts.direct++
          return files
        } catch (error) {
          if (!(error instanceof NeedsAgent)) throw error
          assert.deepEqual(treeAt(host.at(way), hasTimes), before, `TEST_SEED=${seed}, step ${step}: changed before giving up`)
          counts.relayed++
          return tools === 'least' ? NO_AGENT : byAgent()
        }
      }
      const outcome = way === 'agent' || (way === 'both' && !isDirectInTurn) ? byAgent() : directly()
      const told = await outcome.catch((error: Error & { code: string }) => error.code ?? Promise.reject(error))
      if (told === NO_AGENT) return
      const isTimed = hasTimes && typeof told !== 'string'
      results.push({
        told: JSON.parse(JSON.stringify(told, withoutFolder).replaceAll(new RegExp(`\\b${way}\\b`, 'g'), 'DEST')),
        tree: treeAt(host.at(way), isTimed),
      })
    }
    for (const [row, result] of results.entries())
      assert.deepEqual(result, results[0], `TEST_SEED=${seed}, step ${step}, way ${ways[row]}, ${JSON.stringify({ placing, exclude })}`)
  }
}

/** The folder of a rescue has a random name. */
function withoutFolder(key: string, value: unknown): unknown {
  return key === 'folder' ? undefined : value
}

function placingOf(random: Random, hasTimes: boolean, isFile: boolean): Placing {
  return {
    ...(hasTimes && { times: true }),
    ...(random.below(4) === 0 && !isFile && { delete: true }),
    ...(random.below(8) === 0 && { mode: '0640' }),
    ...(random.below(8) === 0 && !isFile && { maxDelete: '1' }),
    ...(random.below(8) === 0 && process.getuid!() === 0 && { owner: '4711', group: '4712' }),
  }
}

async function writeAsAgent(host: LocalHost, dest: string, placing: Placing, rules: string[]): Promise<unknown> {
  const source = join(host.sources, 'app')
  const { mode, mtimeMs } = fs.statSync(source)
  const attributes = { mode: mode & 0o777, modifiedAtMs: mtimeMs }
  const ordered = { ...placing, sourceId: sourceIdOf(source), ...(rules.length > 0 && { spare: rules }) }
  const options = {
    overwrite: true,
    roots: ['/'],
    ...(isRescuing(placing) && { rescueRoots: [host.at('rescued')] }),
    attributes,
    placing: ordered,
  }
  const nothing = async (): Promise<void> => undefined
  const agent = {
    begin: nothing,
    end: nothing,
    isReserved: () => false,
    tell: () => undefined,
    records: new DeliveredRecords(host.records),
  }
  const writing = writeOutput(await contentOf(source, placing, rules), host.at(dest), options, agent)
  return (await writing.catch((error: unknown) => Promise.reject(wordedFailure(error, host.at(dest))))).files
}

async function contentOf(source: string, placing: Placing, rules: string[]): Promise<SampleSource> {
  if (fs.statSync(source).isFile()) return new SampleSource(fs.readFileSync(source))
  const { signal } = new AbortController()
  const { tree, fileBytes } = await openTree(source, { hasTimes: placing.times === true, choice: { rules }, signal })
  const parts = [tree]
  for await (const part of fileBytes) parts.push(part)
  return new SampleSource(Buffer.concat(parts), tree.length)
}

/** Before the first delivery there are no `dests`, and the source gets many entries. */
function editTree(source: string, dests: readonly string[], random: Random, tools: Tools): void {
  for (let left = dests.length === 0 ? 20 : random.below(6); left > 0; left--) edit([source], random, tools)
  for (let left = dests.length === 0 ? 0 : random.below(3); left > 0; left--) edit(dests, random, tools)
}

/** The source stays a file, while the host may put anything in its place. */
function editFile(source: string, dests: readonly string[], random: Random, tools: Tools): void {
  while (fs.lstatSync(source, { throwIfNoEntry: false })?.isFile() !== true || random.below(2) === 0)
    edit([dirname(source)], random, tools, 'app')
  if (random.below(2) === 0) edit(dests.map(dirname), random, tools, 'app')
}

/** Makes the same random change below each root that exists, at `fixedPath` or anywhere. */
function edit(roots: readonly string[], random: Random, tools: Tools, fixedPath?: string): void {
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  if (!fs.existsSync(roots[0]!)) return
  const present = Object.entries(treeAt(roots[0]!, false))
  const directory = pick(present.filter(([, what]) => what.startsWith('directory')))[0]
  const path = fixedPath ?? (random.below(3) === 0 && present.length > 1 ? pick(present.slice(1))[0] : join(directory, pick(NAMES)))
  const [action, text, target] = [random.below(10), pick(TEXTS), pick(['a', '../b', 'no\nwhere\n'])]
  const [fileMode, directoryMode] = [pick(FILE_MODES), pick(DIRECTORY_MODES)]
  // BusyBox sets whole seconds.
  const seconds = 1_600_000_000 + random.below(1_000_000) + (tools === 'busybox' ? 0 : 0.125)
  for (const root of roots) {
    const at = nativePath(join(root, path))
    const found = fs.lstatSync(at, { throwIfNoEntry: false })
    if (action === 0 && found !== undefined && !found.isSymbolicLink()) {
      fs.chmodSync(at, found.isFile() ? fileMode : directoryMode)
      continue
    }
    if (!(action > 6 && found?.isFile() === true && (found.mode & 0o200) !== 0)) remove(join(root, path))
    if (action === 2) fs.symlinkSync(target, at)
    else if (action === 3 || action === 4) fs.mkdirSync(at, { mode: directoryMode })
    else if (action > 4) fs.writeFileSync(at, tools === 'least' && roots.length > 1 ? `${text} of the host` : text, { mode: fileMode })
    if (action > 1) fs.lutimesSync(at, seconds, seconds)
    fs.utimesSync(nativePath(join(root, path, '..')), seconds, seconds)
  }
}

/** `rmSync` loses names that are not UTF-8. */
function remove(path: string): void {
  const found = fs.lstatSync(nativePath(path), { throwIfNoEntry: false })
  if (found?.isDirectory() !== true) return found && fs.unlinkSync(nativePath(path))
  for (const name of namesIn(path)) remove(join(path, name))
  fs.rmdirSync(nativePath(path))
}

function namesIn(path: string): string[] {
  return fs.readdirSync(nativePath(path), 'buffer').map(pathFromBytes).toSorted()
}

/** A description of each entry. The times of the host's own entries are left out. */
function treeAt(root: string, hasTimes: boolean, path = '.'): Record<string, string> {
  const at = nativePath(join(root, path))
  const found = fs.lstatSync(at, { throwIfNoEntry: false })
  if (found === undefined) return {}
  const time = hasTimes && !found.isDirectory() && found.mtimeMs < 1.7e12 ? Math.round(found.mtimeMs) : ''
  const rights = `${(found.mode & 0o7777).toString(8)} ${found.uid}:${found.gid} ${time}`
  if (found.isSymbolicLink()) return { [path]: `link ${rights} ${fs.readlinkSync(at)}` }
  if (found.isFile()) return { [path]: `file ${rights} ${fs.readFileSync(at, 'utf8').slice(-30)}` }
  return Object.assign(
    { [path]: `directory ${rights}` },
    ...namesIn(join(root, path)).map((name) => treeAt(root, hasTimes, join(path, name))),
  )
}

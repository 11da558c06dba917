/**
 * Random sequences of commands, which one destination gets directly and another by the relayed way: files, directories and several
 * sources, with dry runs, checks and hooks. Both must give the same events, exit codes and trees. A third destination gets several
 * sources by one command for each. src/ssh/operator/direct/one-meaning.slow.test.ts tries far more trees, without the command.
 */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { Random } from '#src/core/lib/random.js'
import { casesOf, sampled } from '#src/core/lib/testing/sampling.js'
import { snapshotOf } from '../storm/like-rsync/snapshots.ts'
import { Deck } from '../storm/play/chance.ts'
import { BareHosts, DIRECT_HOST, toolPath } from '../testing/bare-hosts.ts'
import { eventsOf, runCli, type CliResult } from '../testing/cluster.ts'

const NEEDS = { skip: (process.platform !== 'linux' || !DIRECT_HOST.tools.every(toolPath)) && 'NOT RUN: needs Linux with the usual tools' }

const SOURCES = { file: ['app.conf'], directory: ['site'], several: ['app.conf', 'named', 'site'] } as const
const FILES = ['app.conf', 'site/a', "site/it's", 'site/sub/b', 'site/sub/c.log']

/** A hook shows all that it is told, and the rights of the file that it is given. */
const TELLING = 'echo "$POLYCAST_ACTION $POLYCAST_DEST $POLYCAST_CONTENT_ID $PWD"; stat -c "%a %u:%g" "$POLYCAST_PATH"; echo error >&2'
const STEPS: readonly (readonly string[])[] = [
  [],
  ['--dry-run'],
  ['--dry-run', '--then', TELLING],
  ['--then', TELLING],
  ['--then', `${TELLING}; exit 7`],
  ['--then', 'kill -TERM $$'],
]
const CHECKS: readonly (readonly string[])[] = [
  ['--check', TELLING, '--then', TELLING],
  ['--check', `${TELLING}; exit 7`, '--then', TELLING],
]

/** These fields tell of one run, or of the work of one way: a shell takes whole files, and an agent chunks from its store. */
const OF_THE_RUN = /^(?:id|sshWay|at|createdAt|endedAt|durationMs|(?:sent|received|reused|wire|have|lacking)Bytes|noDifference|folder)$/

for (const shape of ['file', 'directory', 'several'] as const)
  test(sampled(`both ways give the same events, exit codes and trees: ${shape}`), NEEDS, async (t) => {
    const first = Number(process.env['TEST_SEED'] ?? 0)
    for (let seed = first; seed < first + casesOf(4); seed++) await playSequence(t, shape, seed)
  })

async function playSequence(t: TestContext, shape: keyof typeof SOURCES, seed: number): Promise<void> {
  const hosts = new BareHosts(t)
  const random = new Random(`${shape} ${seed}`)
  const host = hosts.add('web1', { ...DIRECT_HOST, tools: [...DIRECT_HOST.tools, 'node'] })
  const top = path.join(hosts.folder, 'sources')
  const sources = SOURCES[shape].map((name) => path.join(top, name))
  const places = ['direct', 'relay', 'singly'].map((name) => hosts.at(host, `by-${name}`))
  for (const folder of [path.join(top, 'site/sub'), ...places]) mkdirSync(folder, { recursive: true, mode: 0o750 })
  chmodSync(top, 0o1777)
  symlinkSync('app.conf', path.join(top, 'named'))
  for (const file of FILES) writeFileSync(path.join(top, file), file)
  const send = (paths: readonly string[], place: string, way: string, flags: readonly string[]): Promise<CliResult> => {
    const ssh = ['--ssh', host, '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache', '--ssh-timeout', '3m', '--ssh-way', way]
    return runCli('send', ...paths, '--dest', `${place}/`, ...ssh, ...flags, '--json')
  }

  const differences: string[] = []
  const compare = (where: string, one: object, other: object): void => {
    const found = differencesOf(one, other)
    if (found.length > 0) differences.push(where, ...found)
  }

  const kinds = shape === 'file' ? [...STEPS, ...CHECKS] : STEPS
  const deck = new Deck(kinds, random)
  for (let step = 0; step < kinds.length; step++) {
    edit(top, places, random)
    const placing = placingOf(random, shape)
    const flags = [...placing, ...deck.deal().card]
    const where = `TEST_SEED=${seed}, step ${step}: ${flags.join(' ')}`
    const direct = await send(sources, places[0]!, 'direct', flags)
    const relayed = await send(sources, places[1]!, 'relay', flags)
    assert.match(direct.stdout, /"sshWay":"direct"/, `${where}\n${direct.stderr}`)
    compare(where, { ...meaningOf(direct), tree: treeAt(places[0]!) }, { ...meaningOf(relayed), tree: treeAt(places[1]!) })
    if (shape !== 'several' || flags.includes('--dry-run')) continue
    for (const source of sources)
      await send(
        [source],
        places[2]!,
        'direct',
        placing.filter((flag) => source.endsWith('site') || flag !== '--delete'),
      )
    compare(`${where}, and one command for each source`, treeAt(places[0]!), treeAt(places[2]!))
  }
  assert.ok(differences.length === 0, differences.join('\n'))
}

/** Names each field in which two documents differ. */
function differencesOf(one: unknown, other: unknown, field: string = ''): string[] {
  if (!(one instanceof Object && other instanceof Object))
    return one === other ? [] : [`  ${field}: ${JSON.stringify(one)} against ${JSON.stringify(other)}`]
  const keys = [...new Set([...Object.keys(one), ...Object.keys(other)])]
  return keys.flatMap((key) => differencesOf(Reflect.get(one, key), Reflect.get(other, key), `${field}.${key}`))
}

function placingOf(random: Random, shape: keyof typeof SOURCES): string[] {
  return [
    ...(random.below(3) === 0 && shape !== 'file' ? ['--delete'] : []),
    ...(random.below(3) === 0 ? ['--mode', random.pick(['0600', '0644'])] : []),
    ...(random.below(4) === 0 && shape === 'directory' ? ['--exclude', '*.log'] : []),
    ...(random.below(3) === 0 && process.getuid!() === 0 ? ['--group', '4712'] : []),
  ]
}

/** Changes or removes some sources, and makes the same change by hand at each destination. */
function edit(top: string, places: readonly string[], random: Random): void {
  for (let left = random.below(4); left > 0; left--) {
    const file = random.pick(FILES)
    rmSync(path.join(top, file), { force: true })
    if (file.startsWith('site/sub/') && random.below(2) === 0) continue
    writeFileSync(path.join(top, file), `text ${random.below(1000)}`, { mode: random.pick([0o644, 0o600, 0o755]) })
  }
  const file = random.pick([undefined, 'mine', 'site/mine', 'site/a', 'app.conf'])
  for (const place of file === undefined ? [] : places) {
    mkdirSync(path.dirname(path.join(place, file!)), { recursive: true })
    writeFileSync(path.join(place, file!), 'by hand')
  }
}

/** The number of progress events depends on time, so only their lines of hooks count. The first event comes before the source is read. */
function meaningOf(result: CliResult): object {
  const all = eventsOf(result)
  const lines = all.flatMap((one) => (one.event === 'progress' ? (one.output?.lines ?? []) : []))
  const unread = { contentId: undefined, totalBytes: undefined, warnings: undefined }
  const events = all.flatMap((one): object[] =>
    one.event === 'progress' ? [] : [one.event === 'started' ? { ...one, delivery: { ...one.delivery, ...unread } } : one],
  )
  // The API documents that the size of a relayed dry run is that of the source's fingerprints.
  const isDryRun = result.stdout.includes('"isDryRun":true')
  const isLeftOut = (key: string): boolean => OF_THE_RUN.test(key) || (isDryRun && key === 'totalBytes')
  const text = JSON.stringify({ code: result.code, events, lines }, (key, value: unknown) => (isLeftOut(key) ? undefined : value))
  return JSON.parse(text.replaceAll(/by-(?:direct|relay)/g, 'DEST')) as object
}

function treeAt(place: string): Record<string, string> {
  const entries = [...snapshotOf(path.dirname(place), /^(?:\.cache|bin)$/)].filter(([name]) => name.startsWith(path.basename(place)))
  return Object.fromEntries(
    entries.map(([name, { kind, mode, uid, gid, data }]) => [
      name.replace(/^[^/]+/, '.'),
      `${kind} ${mode.toString(8)} ${uid}:${gid} ${data}`,
    ]),
  )
}

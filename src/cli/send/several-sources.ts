/**
 * Turns several sources into one order, whose content has each of them as an entry. They land in the destination as with scp. Rules name
 * these entries and exclude all others, so members keep their other files.
 */
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { allows } from '../../core/lib/hazards/hazard-table.ts'
import { pathFromBytes } from '../../core/lib/path-bytes.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { EVERY_ENTRY, patternOf, Selection } from '../../outputs/selection.ts'
import { absolutePath, isThere } from '../arguments/exact-paths.ts'
import { rulesOf } from '../arguments/rule-flags.ts'
import { failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'
import { namesText } from '../terminal/outcome-view.ts'
import type { SendOptions } from './send.ts'

type Flags = Omit<SendOptions, 'to'> & { readonly ssh?: unknown }

const WELL_KNOWN = '.well-known'
/** The dot files that a web server reads. Others, such as `.git` and `.env`, are often the reason for writing `*`. */
const SITE_FILES = ['.htaccess', '.htpasswd', '.user.ini', WELL_KNOWN]

/**
 * Calls `send` with one source. A pattern that the shell has left as it is counts as several.
 * Errors: usage, path-not-found, source-incomplete.
 */
export async function asOneSource<Given extends Flags>(
  sources: readonly string[],
  flags: Given,
  send: (source: string, flags: Given) => Promise<number>,
): Promise<number> {
  const url = sources.find((source) => source.includes('://'))
  if (url !== undefined) throw await failure('usage', { reason: 'Several sources must be files or directories. Send a URL by itself.' })
  const matches = await Promise.all(sources.map(matchesOf))
  const paths = [...new Set(matches.flat())]
  // A name that matches nothing here may be a path of the agent's machine.
  if (sources.length === 1 && (paths.length === 0 || (await isThere(sources[0]!)))) return send(sources[0]!, flags)
  const missing = sources.find((_, index) => matches[index]!.length === 0)
  if (missing !== undefined) {
    const { scpArgumentOf } = await import('../ssh/listed-hosts.ts')
    const isRemote = (await scpArgumentOf(missing)) !== undefined
    throw await failure('path-not-found', isRemote ? { path: missing, variant: 'remote' } : { path: await absolutePath(missing, 'send') })
  }
  const unmatched = allows(flags, 'source-incomplete') ? [] : await unmatchedSiteFiles(sources, paths)
  const rules = await rulesNaming(paths, unmatched, flags)
  if (!flags.dest && flags.ssh === undefined && flags.release === true)
    throw await failure('usage', { reason: 'A release of several sources needs --dest, the directory that holds the releases.' })
  if (flags.replace === true)
    throw await failure('usage', { reason: 'With several sources, --replace would remove all other entries of --dest. Use --delete.' })
  // With a slash at its end, the destination would get a directory of that name.
  const dest = (flags.dest || '.').replace(/\/+$/, '') || '/.'
  const name = flags.name ?? basename(paths[0]!) + (paths.length > 1 ? ` and ${paths.length - 1} more` : '')
  const home = dirname(paths[0]!)
  const isScattered = paths.some((path) => dirname(path) !== home)
  if (isScattered && (flags.watch === true || flags.agentPath === true))
    throw await failure('usage', { reason: 'With --watch or --agent-path, all sources must be in one directory.' })
  return send(home, { ...flags, name, dest, gathered: { rules, sources: paths.map((path) => relative(home, path)), isScattered } })
}

/** Expands `*` and `?` in the last name of a path, for systems whose shell does not. */
async function matchesOf(source: string): Promise<string[]> {
  const path = await absolutePath(source, 'send')
  if (await isThere(path)) return [path]
  const pattern = basename(path).replaceAll(/[.+^${}()|[\]\\]/g, '\\$&')
  const matcher = new RegExp(
    `^${pattern.startsWith('\\.') ? '' : '(?!\\.)'}${pattern.replaceAll('?', '.').replaceAll(/\*+/g, '.*')}$`,
    'su',
  )
  // A directory that cannot be read has no matches.
  const names = (await namesIn(dirname(path)).catch(() => [])).filter((name) => matcher.test(name))
  return names.toSorted().map((name) => join(dirname(path), name))
}

/** The paths of `SITE_FILES` that a source `DIRECTORY/*` passes over, if no source has their names. */
async function unmatchedSiteFiles(sources: readonly string[], paths: readonly string[]): Promise<string[]> {
  const stars = await Promise.all(sources.filter((source) => basename(source) === '*').map((source) => absolutePath(source, 'send')))
  const names = SITE_FILES.filter((name) => !paths.some((path) => basename(path) === name))
  const candidates = stars.filter((star) => !paths.includes(star)).flatMap((star) => names.map((name) => join(dirname(star), name)))
  const areThere = await Promise.all(candidates.map((path) => isThere(path)))
  return candidates.filter((_path, index) => areThere[index])
}

/**
 * The rules that leave out all that would be left out of each source by itself, or of its directory. They end with those that name the
 * sources. Each path of `unmatched` is refused unless a rule excludes it.
 */
async function rulesNaming(paths: readonly string[], unmatched: readonly string[], flags: Flags): Promise<string[]> {
  const { isAnchored, MAX_RULES_CHARACTERS, ruleBelow, rulesFor } = await import('../../outputs/source-choice.ts')
  const { rethrow } = await import('../../system/errno.ts')
  const given = await rulesOf(flags.rules ?? [], [...new Set([...paths, ...paths.map((path) => dirname(path))])])
  const parents = new Map<string, string[]>()
  for (const parent of new Set(paths.map((path) => dirname(path)))) parents.set(parent, await rulesFor(parent))
  const isExcluded = (path: string, isDirectory: boolean): boolean =>
    new Selection([...parents.get(dirname(path))!, ...given]).excludes(basename(path), isDirectory)
  const missed = unmatched.filter((path) => !isExcluded(path, basename(path) === WELL_KNOWN))
  if (missed.length > 0)
    throw await failure('source-incomplete', { reasons: `The pattern * leaves out ${namesText(missed)}`, variant: 'dot' })
  const byName = new Map<string, string>()
  const [own, named, leftOut] = [[], [EVERY_ENTRY], []] as [string[], string[], string[]]
  for (const path of paths) {
    const [name, outer] = [basename(path), parents.get(dirname(path))!]
    if (byName.has(name)) throw await failure('usage', { reason: `${byName.get(name)} and ${path} would both be written to ${name}.` })
    if (/^$|[\r\n]/.test(name)) throw await failure('usage', { reason: `${path} cannot be one of several sources. Send it by itself.` })
    byName.set(name, path)
    const isDirectory = (await stat(nativePath(path)).catch(rethrow('read-path', path))).isDirectory()
    if (isExcluded(path, isDirectory)) leftOut.push(name)
    else named.push(`!${patternOf(name)}`)
    if (!isDirectory) continue
    // The ignore file of the only parent is read with that directory.
    if (parents.size > 1) own.push(...outer.map((rule) => (isAnchored(rule) ? rule : ruleBelow(name, rule))))
    own.push(...(await rulesFor(path, given.filter(isAnchored))).map((rule) => ruleBelow(name, rule)))
  }
  if (leftOut.length > 0) note(`these sources are excluded, and are not sent: ${namesText(leftOut)}`)
  const rules = [...own, ...given, ...named]
  if (rules.join('\n').length <= MAX_RULES_CHARACTERS) return rules
  throw await failure('usage', { reason: `The names of ${paths.length} sources are too many for one order. Send their directory instead.` })
}

function note(sentence: string): void {
  process.stderr.write(`polycast: ${printable(sentence)}\n`)
}

async function namesIn(directory: string): Promise<string[]> {
  return (await readdir(nativePath(directory), 'buffer')).map((name) => pathFromBytes(name))
}

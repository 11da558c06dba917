/**
 * Turns the value of `--to` into a selector. Names (`web1,web2`) and lists of names (`@FILE`) become `name=web1,name=web2` here, so agents,
 * receivers and tokens of every version understand them.
 */
import { homedir } from 'node:os'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { readInputFile } from './input-file.ts'
import { entriesInList, entriesOf } from './saved-list.ts'

const NAME = /^[\w.-]{1,128}$/
const MEMBERS_MS = 5000

/**
 * Returns the selector for a value of `--to`. A value that is already a selector stays as it is.
 * Errors: usage, path-not-found, path-not-readable.
 */
export async function selectorOf(context: Context, to: string): Promise<string> {
  if (to.trim() === '') throw await usage('--to is empty. Give all, names (web1,web2), a file of names (@FILE) or tags (role=web).')
  if (to === 'all') return to
  if (!to.startsWith('@') && to.includes('=')) return checked(context, to)
  const given = to.startsWith('@') ? await namesInFile(to.slice(1)) : await namesIn(entriesOf(to, true), '--to')
  const known = await memberNames(context)
  const names = [...new Set(known === undefined ? given : inKnownCase(given, known))]
  const selector = names.map((name) => `name=${name}`).join(',')
  const { MAX_SELECTOR_CHARACTERS } = await import('../../agent/cluster/membership/selector.ts')
  if (selector.length > MAX_SELECTOR_CHARACTERS)
    throw await usage(`--to has ${names.length} names, which is too many for one command. Split the list, or give these machines a tag.`)
  return selector
}

/** The names in a list as people save it: one or several on a line, and comments. `path` is for messages. Errors: usage. */
export async function namesInList(bytes: Uint8Array, path: string): Promise<string[]> {
  const names: string[][] = []
  for (const { entries, where } of await entriesInList(bytes, path)) {
    const bare = entries.map((entry) => entry.replace(/^name=/, ''))
    names.push(await namesIn(bare, where))
  }
  if (names.length === 0) throw await usage(`The list ${path} has no names.`)
  return names.flat()
}

async function namesInFile(path: string): Promise<string[]> {
  if (path === '') throw await usage('--to @ lacks the name of a file, as in --to @hosts.txt.')
  if (path === '-' && process.argv.includes('-')) throw await usage('--to @- and another argument cannot both read standard input.')
  // Shells do not expand a tilde after the @.
  return namesInList(await readInputFile(path.replace(/^~(?=\/)/, homedir)), path === '-' ? 'standard input' : path)
}

async function namesIn(entries: string[], where: string): Promise<string[]> {
  if (entries.length === 0) throw await usage(`${where} has no names.`)
  if (entries.includes('all')) throw await usage(`${where} has "all" as a name. For all members, give --to all alone.`)
  const wrong = entries.find((entry) => !NAME.test(entry))
  if (wrong === undefined) return entries
  throw await usage(
    `${where} has "${wrong.slice(0, 200)}", which is not a name: names have letters, digits, dots, hyphens and underscores.`,
  )
}

/** Checks a selector that may have bare names among its terms. The agent checks the syntax, and that some machine has each term. */
async function checked(context: Context, selector: string): Promise<string> {
  const terms = selector.split(',')
  const bare = terms.find((term) => term !== 'all' && NAME.test(term))
  if (bare !== undefined && terms.some((term) => term.includes('=') && !term.startsWith('name=')))
    throw await usage(`--to mixes the name ${bare} with tags. Write name=${bare} if it must have these tags too, or run two commands.`)
  return bare === undefined ? selector : selectorOf(context, terms.map((term) => term.replace(/^name=/, '')).join(','))
}

/**
 * Returns the names of all members, or undefined if the request for them fails. The command's own request then reports why, or waits for
 * the agent.
 */
async function memberNames(context: Context): Promise<ReadonlySet<string> | undefined> {
  const list = await context.api.json('GET /v1/members', { signal: AbortSignal.timeout(MEMBERS_MS) }).catch(() => undefined)
  return list && new Set(list.members.map(({ name }) => name))
}

/** Host names are case-insensitive, so a name that matches exactly one member apart from case is replaced by that member's spelling. */
function inKnownCase(names: readonly string[], known: ReadonlySet<string>): string[] {
  const spellings = new Map<string, string | undefined>()
  for (const name of known) spellings.set(name.toLowerCase(), spellings.has(name.toLowerCase()) ? undefined : name)
  return names.map((name) => (known.has(name) ? name : (spellings.get(name.toLowerCase()) ?? name)))
}

function usage(reason: string): ReturnType<typeof failure> {
  return failure('usage', { reason })
}

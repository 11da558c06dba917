/**
 * `polycast keys` and `keygen`: the keys that gossip is encrypted with.
 *
 * A key is never taken from the command line, where other users of the machine can see it. It is not echoed either: people are shown its
 * fingerprint, the beginning of its SHA-256.
 */
import { createHash, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { KeyOrder } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { savedTextOf } from '../client/saved-text.ts'
import { formatTable, printable } from '../terminal/formatting.ts'
import { readInput } from '../arguments/payload-input.ts'
import type { KeyReport } from '../../agent/cluster/gossip/gossip-schemas.ts'

const KEY_BYTES = 32
/** The exit code when some members did not carry out the operation. */
const SOME_FAILED = 3

/** Runs `keygen`. */
export function keygen(options: { readonly json?: boolean }): void {
  const key = randomBytes(KEY_BYTES).toString('base64')
  process.stdout.write(options.json === true ? `${JSON.stringify({ key })}\n` : `${key}\n`)
}

/** `keys list`. */
export async function listKeys(context: Context, options: { readonly reveal?: boolean }): Promise<number> {
  const report = await context.api.json('GET /v1/keys')
  const show = options.reveal === true ? (key: string): string => key : fingerprint
  const rows = Object.entries(report.keys).map(([key, members]) => [show(key), String(members), String(report.primaryKeys[key] ?? 0)])
  return tell(
    context,
    report,
    show,
    `${formatTable(['KEY', '>MEMBERS', '>IN USE'], rows)}${report.responses} of ${report.members} members answered\n`,
  )
}

/** `keys install`, `use` and `remove`. */
export async function changeKeys(context: Context, operation: KeyOrder['operation'], file: string | undefined): Promise<number> {
  const key = (await namedKey(context, operation, file)) ?? (await readKey(file))
  const report = await context.api.json('POST /v1/keys', { body: { operation, key } })
  return tell(
    context,
    report,
    fingerprint,
    `key ${fingerprint(key)} ${WORDS[operation]} ${report.responses - report.errors} of ${report.members} members\n`,
  )
}

const WORDS: Readonly<Record<KeyOrder['operation'], string>> = {
  install: 'is known to',
  use: 'is in use on',
  remove: 'is forgotten by',
}

/** Looks up a key by its fingerprint from `keys list`. Undefined if the text is not a fingerprint, or names a file. */
async function namedKey(context: Context, operation: KeyOrder['operation'], text: string = ''): Promise<string | undefined> {
  if (!/^[0-9a-f]{8}$/.test(text) || existsSync(text)) return undefined
  if (operation === 'install') throw await failure('usage', { reason: `${text} is a fingerprint: installing a key needs the key itself.` })
  const { keys } = await context.api.json('GET /v1/keys')
  const [key, ...others] = Object.keys(keys).filter((one) => fingerprint(one) === text)
  if (key !== undefined && others.length === 0) return key
  const what = key === undefined ? 'No member has a key' : 'The members have several keys'
  throw await failure('usage', { reason: `${what} with the fingerprint ${text}: polycast keys list shows them.` })
}

/** Reads a single key, as text or as a JSON array, from a file or standard input. Error messages never quote the input. */
async function readKey(file: string | undefined): Promise<string> {
  const isInput = file === undefined || file === '-'
  const bytes = isInput
    ? await readInput()
    : await readFile(file).catch(async () => {
        // The argument may be a key that was given by mistake, so it is not echoed.
        throw await failure('usage', {
          reason: 'The file with the key cannot be read. Give the path of a file, or the key on standard input: never the key itself.',
        })
      })
  const text = await savedTextOf(bytes).catch(async (error: unknown) => {
    throw await failure('usage', { reason: `The key cannot be read, because ${(error as Error).message}.` })
  })
  const keys = keysOf(text)
  const place = isInput ? 'Standard input' : `The file ${file}`
  if (keys === undefined)
    throw await failure('usage', { reason: `${place} begins with [ but is not valid JSON: write the key as ["KEY"], or alone on a line.` })
  const [key] = keys
  if (key === undefined || keys.length > 1) {
    throw await failure('usage', {
      reason: `${place} holds ${keys.length} keys, and exactly one is wanted: name one that the members have by its fingerprint, which polycast keys list shows.`,
    })
  }
  return key
}

/** Undefined for invalid JSON. */
function keysOf(text: string): string[] | undefined {
  if (text.trimStart().startsWith('[')) {
    try {
      const list: unknown = JSON.parse(text)
      return Array.isArray(list) ? list.filter((item) => typeof item === 'string') : []
    } catch {
      // The parser's message is left out, because it may quote a key.
      return undefined
    }
  }
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
}

/** The first 8 digits of the SHA-256 of a key in base64. */
function fingerprint(key: string): string {
  return createHash('sha256').update(Buffer.from(key, 'base64')).digest('hex').slice(0, 8)
}

function renamed(counts: Readonly<Record<string, number>>, name: (key: string) => string): Record<string, number> {
  return Object.fromEntries(Object.entries(counts).map(([key, count]) => [name(key), count]))
}

/** Prints a report, with each key as `show` gives it. Returns the exit code. */
function tell(context: Context, report: KeyReport, show: (key: string) => string, text: string): number {
  context.report({ ...report, keys: renamed(report.keys, show), primaryKeys: renamed(report.primaryKeys, show) }, () => text)
  if (!context.isJson) tellErrors(context, report)
  return report.errors > 0 || report.responses < report.members || report.absent.length > 0 ? SOME_FAILED : 0
}

function tellErrors(context: Context, { messages, members, responses, absent }: KeyReport): void {
  for (const [member, message] of Object.entries(messages)) context.note(`${printable(member)}: ${printable(message)}\n`)
  if (responses < members) context.note(`${members - responses} of ${members} members did not answer: run it again once they do\n`)
  for (const member of absent)
    context.note(`${printable(member)}: dead; it comes back with the keys that it had: run this again once it is back\n`)
}

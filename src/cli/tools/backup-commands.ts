/** `polycast backup` and `polycast restore`. Both work on the data directory itself, and need no agent. */
import { statSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { BackupHead, ContentChoice } from '../../agent/operations/backup/backup-layout.ts'
import type { BackupSummary } from '../../agent/operations/backup/make-backup.ts'
import type { Restored } from '../../agent/operations/backup/restore-backup.ts'
import { onAbort, unlessAborted } from '../../system/waiting.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { asFailure, Failure, failure } from '../client/failure.ts'
import { makeOutputPrivate, openInput, worded, writePrivate } from '../arguments/private-file.ts'
import { version } from '../package-version.ts'
import { count, formatBytes, formatTime, printable, shortId, formatLines } from '../terminal/formatting.ts'
import { DEFAULT_SWARM_PORT } from '../security/secure-commands.ts'
import type { SecureOptions } from '../security/secure-commands.ts'

interface BackupOptions extends SecureOptions {
  readonly contents?: ContentChoice
  readonly overwrite?: boolean
}

interface RestoreOptions extends SecureOptions {
  readonly check?: boolean
  readonly ask?: readonly string[]
  readonly alone?: boolean
}

/** The backup is written, but some contents in it are not whole. */
const EXIT_INCOMPLETE = 3
/** The JSON has all of them. */
const MAX_NAMED = 10
/** The table's advice for these errors is meant for a running agent. */
const OWN_ADVICE: Readonly<Record<string, string>> = {
  'no-space': 'Nothing was changed. Free space there, and run the command again.',
  cancelled: 'Nothing was changed.',
  'data-dir-unusable': "Nothing was changed. This command must run as root or as the agent's user; --data names the directory.",
}

/** Runs `backup`. */
export async function backup(file: string, options: BackupOptions): Promise<number> {
  if (file === '-' && process.stdout.isTTY) throw await failure('usage', { reason: 'A backup is not written to a terminal.' })
  if (file === '-' && !makeOutputPrivate())
    throw await failure('usage', { reason: 'A backup holds keys, and other users can read the output. Run chmod 600 on that file first.' })
  const { makeBackup } = await import('../../agent/operations/backup/make-backup.ts')
  const directory = await directoryOf(options)
  let summary!: BackupSummary
  const made = makeBackup({ directory, contents: options.contents ?? 'essential', version: version() }, (ended) => (summary = ended))
  const pieces = interruptible(made)
  try {
    if (file === '-') await pipeline(pieces, process.stdout, { end: false })
    else await writePrivate(await absolutePath(file, 'backup'), pieces, options.overwrite === true)
  } catch (error) {
    throw await withOwnAdvice(error)
  }
  const text = options.json === true ? `${JSON.stringify({ file, directory, ...summary })}\n` : backupText(file, directory, summary)
  process[file === '-' ? 'stderr' : 'stdout'].write(text)
  return summary.incomplete.length === 0 ? 0 : EXIT_INCOMPLETE
}

/** Runs `restore`. */
export async function restore(file: string, options: RestoreOptions): Promise<number> {
  const { parseAddress } = await import('../../system/network/addresses.ts')
  const ask = (options.ask ?? []).flatMap((address) => parseAddress(address, DEFAULT_SWARM_PORT) ?? [])
  if (ask.length < (options.ask?.length ?? 0)) throw await failure('usage', { reason: '--ask takes HOST or HOST:PORT.' })
  const input = file === '-' ? process.stdin : await openInput(await absolutePath(file, 'restore'), 'a backup')
  const source = { file: file === '-' ? 'Standard input' : file, bytes: interruptible(piecesOf(input, file)) }
  try {
    if (options.check === true) {
      const { checkBackup } = await import('../../agent/operations/backup/read-backup.ts')
      const head = await checkBackup(source)
      await directoryOf(options).catch(async (error: unknown) => {
        process.stderr.write(`polycast: a restore on this machine would fail: ${printable((await asFailure(error)).body.message)}\n`)
      })
      process.stdout.write(`${options.json === true ? JSON.stringify(head) : `${printable(source.file)} is whole: ${headText(head)}`}\n`)
      return 0
    }
    const { restoreBackup } = await import('../../agent/operations/backup/restore-backup.ts')
    const directory = await directoryOf(options)
    const restored = await restoreBackup({ directory, source, ask, isAlone: options.alone === true })
    process.stdout.write(options.json === true ? `${JSON.stringify({ directory, ...restored })}\n` : restoreText(directory, restored))
    return 0
  } catch (error) {
    throw await withOwnAdvice(error)
  } finally {
    input.destroy()
  }
}

/** The data directory that the command means. The service's user means the service's, although that is not this user's default. */
async function directoryOf(options: SecureOptions): Promise<string> {
  const [{ loadLocalConfig }, { SYSTEM_DATA_DIRECTORY }] = await Promise.all([
    import('../../agent/operations/config/load.ts'),
    import('../../agent/operations/config/config-path.ts'),
  ])
  // The file may be valid only with the flag --insecure, or only with the secrets that are about to be restored.
  const { config, origins } = await loadLocalConfig(options, { flags: { insecure: 'true' }, isSecuring: true })
  if (origins.dataDirectory.source !== 'default') return config.dataDirectory
  const owner = statSync(SYSTEM_DATA_DIRECTORY, { throwIfNoEntry: false })?.uid
  return owner !== undefined && owner === process.getuid?.() ? SYSTEM_DATA_DIRECTORY : config.dataDirectory
}

async function withOwnAdvice(error: unknown): Promise<unknown> {
  const { body } = await asFailure(error)
  const advice = OWN_ADVICE[body.code]
  return advice === undefined ? error : new Failure({ ...body, advice })
}

async function* piecesOf(input: Readable, file: string): AsyncGenerator<Buffer> {
  try {
    yield* input as AsyncIterable<Buffer>
  } catch (error) {
    const { deserialiseError } = await import('../../system/errors.ts')
    throw deserialiseError((await worded(error, 'read-path', file)).body)
  }
}

/** Makes Ctrl-C and SIGTERM a failure of the stream, so that its reader removes what it has written. A second signal ends the process. */
async function* interruptible(pieces: AsyncGenerator<Buffer>): AsyncGenerator<Buffer> {
  const { fail } = await import('../../system/errors.ts')
  const abort = new AbortController()
  const interrupt = (): void => abort.abort(fail('cancelled', { reason: 'Ctrl-C' }))
  const stopListening = (): void => void process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt)
  onAbort(abort.signal, stopListening)
  try {
    for (;;) {
      const next = await unlessAborted(pieces.next(), abort.signal)
      if (next.done === true) return
      yield next.value
    }
  } finally {
    stopListening()
  }
}

function backupText(file: string, directory: string, summary: BackupSummary): string {
  const { node, contents, contentBytes, leftOut, incomplete } = summary
  const keys = summary.hasAuthorityKey
    ? "the authority's key, with which anybody can enter the cluster"
    : summary.hasNodeKey
      ? "this machine's key and the gossip key"
      : 'contents and signed URLs, which may be secret'
  return formatLines([
    `${file === '-' ? 'Standard output' : file} is a backup of ${node === undefined ? '' : `${node} in `}${directory}.`,
    `It has the node's state and ${count(contents, 'content')} (${formatBytes(contentBytes)}).`,
    ...(leftOut === 0 ? [] : [`Left out: ${count(leftOut, 'content')} of the cache. --contents all takes the complete ones.`]),
    'Delivered files and the configuration are not in it.',
    `It is not encrypted, and holds ${keys}. ${file === '-' ? 'Keep' : 'Only you can read it (mode 0600); keep'} it like a password.`,
    ...incomplete
      .slice(0, MAX_NAMED)
      .map(({ id, name, missingBytes }) => `Not whole: ${shortId(id)} ${name}: ${formatBytes(missingBytes)} were changed or are gone.`),
    ...(incomplete.length > MAX_NAMED ? [`Not whole: ${incomplete.length - MAX_NAMED} more.`] : []),
  ])
}

function restoreText(directory: string, restored: Restored): string {
  const { node, openDeliveries: open, caughtUp } = restored
  const some = (names: readonly string[]): string => `${names.slice(0, MAX_NAMED).join(', ')}${names.length > MAX_NAMED ? ' and more' : ''}`
  return formatLines([
    `${directory} is restored from ${headText(restored)}.`,
    ...(caughtUp === undefined ? [] : [`Asked ${some(caughtUp.from)}. Revoked since the backup: ${some(caughtUp.revoked) || 'nobody'}.`]),
    ...(open.length === 0
      ? []
      : [`Open at that time: ${some(open)}. Each resumes only if another node knows that it still runs; see polycast deliveries ls.`]),
    `Start the agent${node === undefined ? ' under its former name' : ` as ${node}`}. The machine that it ran on must not run it any more.`,
  ])
}

function headText({ node, createdAt, version: madeBy }: BackupHead): string {
  return printable(`the backup${node === undefined ? '' : ` of ${node}`} from ${formatTime(createdAt)}, made by Polycast ${madeBy}`)
}

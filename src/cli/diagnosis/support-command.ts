/** `polycast support`: writes one archive with everything needed to investigate a fault, and without secrets. */
import { lstat } from 'node:fs/promises'
import { hostname } from 'node:os'
import { pipeline } from 'node:stream/promises'
import type { SupportPart } from '../../agent/operations/support/collect-support.ts'
import { nativePath } from '../../system/files/native-path.ts'
import { Context } from '../client/context.ts'
import type { CommonOptions } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { Failure, failure } from '../client/failure.ts'
import { makeOutputPrivate, writePrivate } from '../arguments/private-file.ts'
import { version } from '../package-version.ts'
import { printable } from '../terminal/formatting.ts'

interface SupportOptions extends CommonOptions {
  readonly data?: string
  readonly config?: string
  readonly log?: readonly string[]
  readonly unit?: string
  readonly timeout?: string
}

const MAX_TIMEOUT_MS = 3_600_000
const PRIVACY =
  'Left out: keys, tokens, passwords, the environment, the users and queries of URLs, and the commands and output of hooks and handlers.\n' +
  'It does name machines, addresses, tags, paths and URLs. Look through it before you pass it on.\n'

/** Runs the command. It succeeds even if some parts cannot be collected. */
export async function support(given: string | undefined, options: SupportOptions): Promise<number> {
  const timeoutMs = Math.ceil(await milliseconds('--timeout', options.timeout ?? '20s'))
  if (timeoutMs === 0 || timeoutMs > MAX_TIMEOUT_MS) throw await failure('usage', { reason: '--timeout must be above 0 and at most 1h.' })
  if (given === '-' && process.stdout.isTTY) throw await failure('usage', { reason: 'An archive is not written to a terminal.' })
  const folder = `polycast-support-${hostname().replace(/[^\w.-]/g, '_')}-${new Date().toISOString().replace(/[-:]|\.\d+/g, '')}`
  const file = given ?? `${folder}.tar.gz`
  const path = file === '-' ? undefined : await absolutePath(file, 'support')
  if (path === undefined) makeOutputPrivate()
  else await mustBeNew(path)
  const parts = await collect(options, timeoutMs)
  const { fileOf, packArchive } = await import('../../system/tar/tar-gzip.ts')
  const listing = listingOf(parts)
  const files = [{ name: 'README.txt', text: listing }, ...parts].flatMap((one) =>
    'text' in one ? fileOf(`${folder}/${one.name}`, one.text) : [],
  )
  if (path === undefined) await pipeline(packArchive(files), process.stdout, { end: false })
  else await writePrivate(path, packArchive(files), false)
  const collected = parts.flatMap((one) => ('text' in one ? one.name : []))
  const missing = parts.flatMap((one) => ('reason' in one ? { name: one.name, reason: one.reason } : []))
  const head = path === undefined ? '' : `Wrote ${printable(file)}, which only you can read.\n`
  process[path === undefined ? 'stderr' : 'stdout'].write(
    options.json === true ? `${JSON.stringify({ file, collected, missing })}\n` : head + listing,
  )
  return 0
}

async function mustBeNew(path: string): Promise<void> {
  // If lstat fails for another reason, the write reports it.
  if ((await lstat(nativePath(path)).catch(() => undefined)) === undefined) return
  const { body } = await failure('dest-exists', { path })
  throw new Failure({ ...body, advice: 'Give another name, or none: this command replaces no file.' })
}

async function collect(options: SupportOptions, timeoutMs: number): Promise<SupportPart[]> {
  const { collectSupport } = await import('../../agent/operations/support/collect-support.ts')
  const context = await Context.open(options)
  // Nothing is written yet, so Ctrl-C may end the process at once.
  context.close()
  return collectSupport({
    api: context.api,
    version: version(),
    data: options.data,
    config: options.config,
    unit: options.unit ?? 'polycast',
    logs: [...new Set(options.log)].map((log) => (log === '-' ? process.stdin : log)),
    timeoutMs,
  })
}

function listingOf(parts: readonly SupportPart[]): string {
  const width = Math.max(...parts.map(({ name }) => name.length))
  const row = (name: string, text: string): string => `  ${name.padEnd(width)}  ${printable(text)}\n`
  const collected = parts.flatMap((one) => ('text' in one ? row(one.name, one.about) : []))
  const missing = parts.flatMap((one) => ('reason' in one ? row(one.name, one.reason) : []))
  return `In the archive:\n${collected.join('')}${missing.length === 0 ? '' : `Missing:\n${missing.join('')}`}${PRIVACY}`
}

/** `polycast catalog`: export and import. The command reads and writes the file, as the user who runs it. */
import { randomBytes } from 'node:crypto'
import { open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import type { ExportEnd, ImportResult, KindCounts } from '../agent/catalog/catalog-api.ts'
import { nativePath } from '../outputs/native-path.ts'
import { withContext } from './context.ts'
import type { CommonOptions, Context } from './context.ts'
import { absolutePath } from './exact-paths.ts'
import { Failure, failure } from './failure.ts'
import { count, printable } from './readable.ts'

const ROUTE = '/v1/catalog'
/** An upper bound on the last line of an export. */
const MAX_END_CHARACTERS = 1024

/** `catalog export`. */
export async function exportCatalog(file: string, options: CommonOptions & { readonly overwrite?: boolean }): Promise<number> {
  return withContext(options, async (context) => {
    let tail = ''
    async function* pieces(): AsyncGenerator<Buffer> {
      const answer = await context.api.bytes(ROUTE)
      try {
        for await (const piece of answer as AsyncIterable<Buffer>) {
          tail = (tail + piece.subarray(-MAX_END_CHARACTERS).toString()).slice(-MAX_END_CHARACTERS)
          yield piece
        }
      } catch {
        throw await failure('api-unreachable', { url: context.api.url, reason: 'it ended in the middle of the export' })
      }
    }
    await (file === '-' ? context.copyOut(pieces()) : writePrivate(await absolutePath(file), pieces(), options.overwrite === true))
    const end = JSON.parse(tail.trimEnd().split('\n').at(-1) ?? '') as ExportEnd
    const text = `exported ${countsText(end.exported)}${end.running === 0 ? '' : `; left out ${deliveries(end.running)} still running`}\n`
    if (file === '-') context.note(text)
    else if (context.isJson) context.printJson(end)
    else context.print(`${printable(file)}: ${text}`)
    return 0
  })
}

/** `catalog import`. */
export async function importCatalog(file: string, options: CommonOptions): Promise<number> {
  return withContext(options, async (context) => {
    const result = await upload(context, file === '-' ? process.stdin : await openInput(await absolutePath(file)))
    const unchanged = result.unchanged === 0 ? '' : `; the cluster has ${result.unchanged} more already, the same or newer`
    if (context.isJson) context.printJson(result)
    else context.print(`imported ${countsText(result.imported)}${unchanged}\n`)
    return 0
  })
}

async function upload({ api }: Context, bytes: Readable): Promise<ImportResult> {
  try {
    // A stream cannot be sent twice, so the token of this machine is found by another request.
    await api.json('GET', '/v1/agent')
    return await api.json('POST', ROUTE, { bytes, headers: { 'content-type': 'application/x-ndjson' } })
  } finally {
    bytes.destroy()
  }
}

async function openInput(path: string): Promise<Readable> {
  try {
    if ((await stat(nativePath(path))).isDirectory())
      throw await failure('usage', { reason: `${path} is a directory, not the file of an export.` })
    return (await open(nativePath(path))).createReadStream()
  } catch (error) {
    throw await worded(error, 'read-path', path)
  }
}

/** Writes a file aside with the mode 0600, and renames it. After a failure the path is as it was. */
async function writePrivate(path: string, pieces: AsyncIterable<Buffer>, mayReplace: boolean): Promise<void> {
  // If stat fails, the write reports why.
  const found = await stat(nativePath(path)).catch(() => undefined)
  if (found?.isFile() === false) throw await failure('usage', { reason: `${path} is no regular file; - is standard output.` })
  // Otherwise `export`, typed instead of `import`, would replace the backup by the catalog of an empty cluster.
  if (found !== undefined && !mayReplace) throw await failure('dest-exists', { path })
  const target = found === undefined ? path : await realpath(nativePath(path))
  const aside = nativePath(join(dirname(target), `.polycast-export-${randomBytes(6).toString('hex')}`))
  try {
    await writeFile(aside, pieces, { flag: 'wx', mode: 0o600, flush: true })
    await rename(aside, nativePath(target))
  } catch (error) {
    // The first failure is the one to tell.
    await rm(aside, { force: true }).catch(() => undefined)
    throw await worded(error, 'write-dest', path)
  }
}

async function worded(error: unknown, doing: 'read-path' | 'write-dest', path: string): Promise<Failure> {
  if (error instanceof Failure) return error
  const { serialiseError } = await import('../agent/base/errors.ts')
  const { fromErrno } = await import('../agent/base/errno.ts')
  // The table's advice is for paths that an agent reads and writes.
  const advice = 'This command opens the file itself, on this machine and as the user who runs it.'
  return new Failure({ ...serialiseError(fromErrno(error, { doing, path })), advice })
}

function countsText({ name, source, delivery }: KindCounts): string {
  return `${count(name, 'name')}, ${count(source, 'source')}, ${deliveries(delivery)}`
}

function deliveries(number: number): string {
  return `${number} ${number === 1 ? 'delivery' : 'deliveries'}`
}

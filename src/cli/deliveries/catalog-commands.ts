/** `polycast catalog`: export and import. The command reads and writes the file, as the user who runs it. */
import type { Readable } from 'node:stream'
import type { ExportEnd, ImportResult, KindCounts } from '../../agent/deliveries/catalog/catalog-api.ts'
import type { Context } from '../client/context.ts'
import { absolutePath } from '../arguments/exact-paths.ts'
import { failure } from '../client/failure.ts'
import { makeOutputPrivate, openInput, writePrivate } from '../arguments/private-file.ts'
import { count, printable } from '../terminal/formatting.ts'

/** An upper bound on the last line of an export. */
const MAX_END_CHARACTERS = 1024

/** `catalog export`. */
export async function exportCatalog(context: Context, file: string, options: { readonly overwrite?: boolean }): Promise<void> {
  let tail = ''
  async function* pieces(): AsyncGenerator<Buffer> {
    const answer = await context.api.bytes('GET /v1/catalog')
    try {
      for await (const piece of answer as AsyncIterable<Buffer>) {
        tail = (tail + piece.subarray(-MAX_END_CHARACTERS).toString()).slice(-MAX_END_CHARACTERS)
        yield piece
      }
    } catch {
      throw await failure('api-unreachable', { url: context.api.url, reason: 'it ended in the middle of the export' })
    }
  }
  if (file === '-') makeOutputPrivate()
  // Without --overwrite a file stays: `export`, typed instead of `import`, would replace it by the catalog of an empty cluster.
  await (file === '-'
    ? context.copyOut(pieces())
    : writePrivate(await absolutePath(file, 'catalog export'), pieces(), options.overwrite === true))
  const end = JSON.parse(tail.trimEnd().split('\n').at(-1) ?? '') as ExportEnd
  const text = `exported ${countsText(end.exported)}${end.running === 0 ? '' : `; left out ${deliveries(end.running)} still running`}\n`
  if (file === '-') context.note(text)
  else context.report(end, () => `${printable(file)}: ${text}`)
}

/** `catalog import`. */
export async function importCatalog(context: Context, file: string): Promise<void> {
  const result = await upload(
    context,
    file === '-' ? process.stdin : await openInput(await absolutePath(file, 'catalog import'), 'an export'),
  )
  const unchanged = result.unchanged === 0 ? '' : `; the cluster has ${result.unchanged} more already, the same or newer`
  context.report(result, () => `imported ${countsText(result.imported)}${unchanged}\n`)
}

async function upload({ api }: Context, bytes: Readable): Promise<ImportResult> {
  try {
    // A stream cannot be sent twice, so the token of this machine is found by another request.
    await api.json('GET /v1/agent')
    return await api.json('POST /v1/catalog', { bytes, headers: { 'content-type': 'application/x-ndjson' } })
  } finally {
    bytes.destroy()
  }
}

function countsText({ name, source, delivery }: KindCounts): string {
  return `${count(name, 'name')}, ${count(source, 'source')}, ${deliveries(delivery)}`
}

function deliveries(number: number): string {
  return `${number} ${number === 1 ? 'delivery' : 'deliveries'}`
}

/** A dry run: it fetches the source's fingerprints and compares them with the destination. sending/dry-run.ts has the origin's side. */
import { basename, dirname, join, resolve } from 'node:path'
import { decodeFingerprints, type Fingerprints } from '../../../../../outputs/dry-run/fingerprints.ts'
import { lookAt } from '../../../../../system/files/look.ts'
import { nativePath, realPath } from '../../../../../system/files/native-path.ts'
import type { Placing, Preview } from '../../../../../outputs/placing.ts'
import { plainName } from '../../../../../outputs/plain-name.ts'
import { previewOutput, type PreviewRequest } from '../../../../../outputs/dry-run/preview.ts'
import { CURRENT, RELEASES } from '../../../../../outputs/release-links.ts'
import { listBytes, requireMemoryFor } from '../../../../../system/memory/directory-memory.ts'
import { processBudget } from '../../../../../system/memory/memory-budget.ts'
import { Reservation } from '../../../../../system/memory/reservation.ts'
import { asPolycastError, fail, isPolycastError, serialiseError, type PolycastError } from '../../../../../system/errors.ts'
import { wordedFailure } from '../../../../../system/output-failure.ts'
import { orCancelled } from '../../../contents/content-fetcher.ts'
import type { Sealed } from '../../../contents/content-publisher.ts'
import { previewHostOf } from '../../../../transfer/data-plane/preview-host.ts'
import { previewShared, previewSwitch } from '../../../releases/release-preview.ts'
import type { InboundRecord } from '../../ledger/ledger-records.ts'
import { deliveredRecords, rescuing } from '../audit.ts'
import { resolveWithin } from '../destination.ts'
import { wantedPath } from '../wanted-path.ts'
import type { OrderContent } from '../order-content.ts'
import type { Fetched, Outcome, ReceivingParts } from '../order-kind.ts'
import { isInPlace } from '../own-source.ts'
import { checkPlace } from '../place-checks.ts'

const READ_BYTES = 4 * 1024 * 1024
/** The longest fingerprints that are read into memory. They describe 16 TiB. */
const MAX_FINGERPRINTS_BYTES = 256 * 1024 * 1024

/** Errors: those with which the delivery would be refused, content-damaged. A plan that would be refused keeps its preview. */
export async function fetchAndPreview(content: OrderContent): Promise<Fetched> {
  const { signal } = content
  const fetched = await content.fetch()
  const memory = new Reservation(processBudget, 'finishing')
  const previewed = memory.run(() => previewFor(content, fetched, memory), signal).finally(() => memory.release())
  return { outcome: await orCancelled(previewed, signal) }
}

async function previewFor({ parts, record, placing }: OrderContent, content: Sealed, memory: Reservation): Promise<Outcome> {
  await memory.need(content.totalBytes)
  const prints = await readFingerprints(parts, content)
  const entries = prints.tree?.count ?? 0
  requireMemoryFor(record.name, entries)
  // A dry run plans every entry, but carries out none.
  await memory.need(content.totalBytes + listBytes(entries, entries / 2))
  const { path, dest, request } = await chooseDestination(parts, record, placing, prints.treeBytes > 0)
  // A delivery writes nothing where the destination is its own source.
  if (await isInPlace(parts, record.id, path)) return { path, preview: unchangedPreview(prints) }
  const releases = record.steps?.isRelease === true ? await parts.releases() : undefined
  const [place, sharing] = [
    { path, roots: request.roots ?? parts.destRoots },
    { ...record.steps, placing: record.placing ?? {} },
  ]
  if (releases !== undefined) request.spared = await previewShared(releases, place, sharing, prints.tree)
  const { attributes } = record
  const host = { ...(await previewHostOf(parts.dataPlane, parts.dataDirectory)), records: deliveredRecords(parts) }
  try {
    const { preview, refusal } = await previewOutput(prints, dest, { ...request, ...(attributes && { attributes }) }, host)
    if (releases !== undefined && preview.written.count + preview.replaced.count > 0) await previewSwitch(releases, place, sharing)
    // The quota error takes precedence, as in a real delivery, which fetches before it plans.
    const error = (await quotaRefusal(parts, prints.totalBytes)) ?? (refusal && wordedFailure(refusal, dest))
    return { path, preview, ...(error && { status: 'failed', error: serialiseError(error) }) }
  } catch (error) {
    throw wordedFailure(error, dest)
  }
}

function unchangedPreview({ tree }: Fingerprints): Preview {
  const none = { count: 0, paths: [] }
  let unchanged = tree === undefined ? 1 : 0
  for (let index = 0; index < (tree?.count ?? 0); index++) if (tree!.kindAt(index) !== 'directory') unchanged++
  return { written: none, replaced: none, adjusted: none, removed: none, unchanged, lackingBytes: 0 }
}

/**
 * The error with which the quota would refuse the content, if any. A content that is already here needs no room. The fingerprints do not
 * include its id, so any complete content of the same length is assumed to be it.
 */
async function quotaRefusal({ dataPlane }: ReceivingParts, totalBytes: number): Promise<PolycastError | undefined> {
  const refusal = await dataPlane.checkQuota(totalBytes).then(() => undefined, asPolycastError)
  if (refusal === undefined) return undefined
  return (await dataPlane.contents()).some((one) => one.state === 'complete' && one.totalBytes === totalBytes) ? undefined : refusal
}

/** `path` is the order's destination, and `dest` is the path that the content is compared with. */
async function chooseDestination(
  parts: ReceivingParts,
  record: InboundRecord,
  placing: Placing,
  isTree: boolean,
): Promise<{ path: string; dest: string; request: PreviewRequest }> {
  const { destRoots } = parts
  const { steps, within } = record
  const isRelease = steps?.isRelease === true
  const place = await resolveWithin(parts, { ...record, isTree, createDirectories: false }, within).catch((error: unknown) => {
    if (!record.createDirectories || !isPolycastError(error, 'dest-missing-directory')) throw error
  })
  if (place === undefined) {
    const path = resolve(destRoots[0] ?? '', wantedPath(record))
    return { path, dest: await firstMissing(path), request: { placing, name: basename(path) } }
  }
  const { path, roots } = place
  await checkPlace(parts, record, place, isTree)
  if (!isRelease) return { path, dest: path, request: { roots, placing, ...parts.login?.lists, ...rescuing(parts, placing) } }
  // A release is compared with the one in use, which it replaces as a whole. Before the first release there is no such link.
  const name = plainName(record.name)
  const folder = await realPath(join(path, CURRENT)).catch(() => undefined)
  if (folder === undefined) return { path, dest: await firstMissing(join(path, RELEASES, 'new')), request: { placing, name } }
  const request = { roots, isRelease, isComparison: true, placing: { ...placing, replace: false, delete: true } }
  const dest = isTree ? folder : join(folder, name)
  return { path, dest, request: { ...request, similar: [dest] } }
}

/** The outermost missing name on the way to a path. Writing there takes the same permissions and room as writing to the path. */
async function firstMissing(path: string): Promise<string> {
  const above = await lookAt(nativePath(dirname(path))).catch(() => undefined) // the plan reports the error
  return above === undefined ? firstMissing(dirname(path)) : path
}

async function readFingerprints({ dataPlane }: ReceivingParts, { contentId, totalBytes }: Sealed): Promise<Fingerprints> {
  const bytes = Buffer.alloc(totalBytes > MAX_FINGERPRINTS_BYTES ? 0 : totalBytes)
  for (let offset = 0; offset < bytes.length; offset += READ_BYTES)
    bytes.set(await dataPlane.read(contentId, offset, Math.min(READ_BYTES, totalBytes - offset)), offset)
  const prints = decodeFingerprints(bytes)
  if (prints === undefined) throw fail('content-damaged', { id: contentId, reason: 'it does not describe the source of a dry run' })
  return prints
}

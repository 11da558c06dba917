/** A release: it is staged in a folder of its own before its turn, so that the final step is only the switch. docs/specs/18-releases.md. */
import { join } from 'node:path'
import { Tree, TREE_MEDIA_TYPE } from '../../../../../core/content/tree.ts'
import { isWireError } from '../../../../../core/wire/wire-error.ts'
import { sourceMode, umaskFor } from '../../../../../outputs/phases/planned-entries.ts'
import type { PlacedFiles } from '../../../../../outputs/placing.ts'
import { RELEASES } from '../../../../../outputs/release-links.ts'
import { findTreeBytes } from '../../../../../outputs/tree-bytes.ts'
import { fail, serialiseError } from '../../../../../system/errors.ts'
import type { ReleaseContent, ReleaseOrder, ReleasePlace, Switched } from '../../../releases/releases.ts'
import type { ReadSamples } from '../../../releases/shared-paths.ts'
import { resolveWithin } from '../destination.ts'
import type { OrderContent } from '../order-content.ts'
import type { Fetched, FinalStep, OrderKind, Outcome } from '../order-kind.ts'

const NO_FILES: PlacedFiles = { written: 0, unchanged: 0, removed: 0, changedHere: 0 }
const IN_RUNNING_RELEASE = 'it has run in the release that is in use, which may be broken until it is sent again'

export function releaseKind(content: OrderContent): OrderKind {
  const prepare = async (): Promise<string> => {
    const { path } = await content.checkRoom()
    await content.prepareUpdate(path, join(path, RELEASES))
    return path
  }
  return { prepare, fetch: () => fetchAndStage(content), abandon: () => abandon(content) }
}

export async function fetchAndStage(content: OrderContent): Promise<Fetched> {
  const { parts, record } = content
  const { contentId, totalBytes } = await content.fetch()
  const place = await content.resolve()
  content.checkSigner(contentId)
  const releases = await parts.releases()
  const order = releaseOrderOf(content, contentId, (await parts.dataPlane.content(contentId))?.mediaType === TREE_MEDIA_TYPE)
  const fetched: ReleaseContent = {
    write: (path, { spared, isInUse, similar }) => content.write(contentId, { ...place, path }, spared, isInUse, similar),
    samples: samplesOf(content, order, totalBytes),
  }
  if (record.isPlacing !== true) await releases.forget(place, order, record.isRetry === true)
  const { files } = await releases.stage(place, order, fetched.write)
  return { outcome: files === undefined ? {} : { files }, final: switchStep(content, place, order, fetched, files) }
}

/** The final step for a folder that is staged. */
export function switchStep(
  { parts }: OrderContent,
  place: ReleasePlace,
  order: ReleaseOrder,
  fetched?: ReleaseContent,
  staged?: PlacedFiles,
): FinalStep {
  const { contentId } = order
  let files = staged
  return {
    place,
    contentId,
    async before(isFirst) {
      const {
        files: placed = staged,
        warnings,
        beforeHook,
        onceHook,
        isInUse,
      } = await (await parts.releases()).ready(place, order, fetched, isFirst)
      files = warnings === undefined ? placed : withWarnings(placed, warnings)
      const outcome = { files, beforeHook, onceHook }
      const last = onceHook ?? beforeHook
      if (last?.problem === undefined) return outcome
      const result = isInUse === true ? IN_RUNNING_RELEASE : 'the node has not switched'
      const error = fail('hook-failed', { name: last.name, problem: last.problem, outcome: result })
      return { ...outcome, status: 'failed', error: serialiseError(error) }
    },
    // After a failed hook another content is in use; the receipt names the one that was delivered.
    apply: async () => ({ ...outcomeOf(await (await parts.releases()).switchTo(place, order), files), contentId }),
  }
}

/** Gives up a staged release, which an earlier process may have staged. If the destination does not resolve, nothing was staged. */
export async function abandon({ parts, record }: OrderContent): Promise<void> {
  const place = await resolveWithin(parts, { ...record, createDirectories: false }, record.within).catch(() => undefined)
  if (place !== undefined) await (await parts.releases()).abandon(place, record.id)
}

export function outcomeOf({ error, warnings, ...switched }: Switched, files?: PlacedFiles): Outcome {
  const outcome = { ...switched, files: warnings && withWarnings(files, warnings) }
  return error === undefined ? outcome : { status: 'failed', error: serialiseError(error), ...outcome }
}

function withWarnings(files: PlacedFiles | undefined, warnings: readonly string[]): PlacedFiles {
  return { ...NO_FILES, ...files, warnings: [...(files?.warnings ?? []), ...warnings] }
}

export function releaseOrderOf({ record }: OrderContent, contentId: string, isTree: boolean): ReleaseOrder {
  const { id: deliveryId, name, placing, steps, isRepair } = record
  return { ...steps, deliveryId, contentId, name, isTree, placing, isRepair }
}

function samplesOf(content: OrderContent, { contentId, isTree }: ReleaseOrder, totalBytes: number): ReadSamples {
  const readBytes = (offset: number, length: number): Promise<Uint8Array> => content.parts.dataPlane.read(contentId, offset, length)
  return async function* (path) {
    if (!isTree) return
    const tree = Tree.read(await readBytes(0, await findTreeBytes({ readBytes }, totalBytes)))
    if (isWireError(tree)) throw fail('content-damaged', { id: contentId, reason: tree.message })
    const first = tree.indexOf(path)
    if (first === undefined) return
    const { placing, record } = content
    const umask = umaskFor(placing, record.attributes, isTree)
    for (let index = first; index < tree.endOf(first); index++)
      yield {
        ...tree.at(index),
        mode: sourceMode(tree.modeAt(index), placing) & ~umask,
        pieces: content.pieces(contentId, tree.offsetAt(index), tree.offsetAt(index + 1)),
      }
  }
}

/** A receipt and its parts. Calls between members, the ledger and the answers of the HTTP API all have them in this shape. */
import { z } from 'zod'
import { NO_DIFFERENCE } from '../../../core/lib/difference-terms.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { byteCount, bytes, errorBody, hex, milliseconds, nodeName, time, unlisted } from '../../cluster/calls/call-fields.ts'
import { hookResult } from '../releases/hook-result.ts'

const optional = z.optional
const count = unlisted(bytes)
const path = unlisted(z.string().max(4096))
const member = unlisted(nodeName)
const pathList = z.object({ count, paths: z.array(path).readonly().describe('only the first ones of a long list') })
const rescued = pathList.extend({ folder: path.describe('each file has its whole path below it') })

export const placedFiles = z.object({
  written: count.describe('new ones, and those that were replaced'),
  unchanged: count.describe('not touched, because they matched the source'),
  removed: count.describe('not in the source any more'),
  changedHere: count.describe('of those written: ones that somebody had changed on the machine since the last delivery'),
  rescued: optional(rescued.describe("the machine's own and edited files that were replaced or removed, and are kept in a folder")),
  left: optional(pathList.describe('old files that were moved out of the way, and could not be removed')),
  opened: optional(pathList.describe('files and directories that more users may read than before')),
  found: optional(count.describe('of those unchanged: ones that were in place although this member had not written them')),
  writtenBy: optional(member.describe('another member that shares the destination, and has written the files')),
  warnings: optional(
    z
      .array(unlisted(z.string().max(8192)))
      .readonly()
      .describe('anything that was not done as ordered'),
  ),
})

export const preview = z.object({
  written: pathList.describe('new ones'),
  replaced: pathList,
  adjusted: pathList.describe('they keep their bytes, and get other rights or another time'),
  removed: pathList,
  unchanged: count,
  lackingBytes: bytes.describe('bytes that are not in their place yet; fewer may travel'),
  rescued: optional(rescued.describe("the machine's own and edited files that would be kept, in a new folder below this one")),
  left: optional(pathList.describe('old files that would be moved out of the way, and cannot be removed')),
  opened: optional(pathList.describe('files and directories that more users could read than before')),
})

/** How a delivery ended for one member. */
export type Receipt = z.output<typeof receipt>
export const receipt = z.object({
  member,
  /** `left`: it left the cluster before it had everything; `unreachable`: it died or never answered. */
  status: z.enum(['done', 'failed', 'left', 'unreachable']),
  /** The reason why the status is not `done`. */
  error: optional(errorBody),
  contentId: optional(unlisted(hex)),
  path: optional(path.describe('where the member wrote it')),
  totalBytes: byteCount,
  /** The bytes that the member received over the network. */
  receivedBytes: byteCount,
  wireBytes: optional(bytes.describe('the size of receivedBytes on the links; left out if nothing was compressed')),
  multicastBytes: optional(bytes.describe('of receivedBytes: by multicast')),
  /** The bytes that the member already had in other contents. */
  reusedBytes: byteCount,
  difference: optional(
    z
      .object({
        from: unlisted(hex).describe('the content id of the older version; empty if a host of --ssh has no record of it'),
        bytes: bytes.describe('the length of the difference; it is part of receivedBytes'),
        rebuiltBytes: bytes.describe('the bytes that were made from it'),
      })
      .describe('set if the changes came as a difference'),
  ),
  noDifference: optional(unlisted(z.string().max(32)).describe(`why changes came as chunks: ${Object.keys(NO_DIFFERENCE).join(', ')}`)),
  /** The receipts that early releases have stored lack it. */
  files: optional(placedFiles),
  /** For a dry run. */
  preview: optional(preview),
  previousPath: optional(path.describe('of a release: the folder that was in use before')),
  /** The command that ran once the content was in place. */
  hook: optional(hookResult),
  /** The hook's second run, after the first had failed and the member had switched back. */
  rollbackHook: optional(hookResult),
  /** The command that ran before the switch, or that checked the file. */
  beforeHook: optional(hookResult),
  /** The command that only this member ran. */
  onceHook: optional(hookResult),
  differingFiles: optional(count.describe('for a release or an undo: the files of the release that are missing or changed in its folder')),
  switchedBy: optional(member.describe('another member that shares the destination, and has changed the link current')),
  otherPlatform: optional(unlisted(z.string().max(200)).describe("for an image: its only platform, if that is not the member's")),
  engine: optional(unlisted(z.string().max(64)).describe('for a delivery of images: the engine that has loaded them')),
  shadowedBy: optional(
    unlisted(z.string().max(512)).describe('another image that the member finds first by the name of a loaded or pulled one'),
  ),
  version: optional(unlisted(z.string().max(64)).describe("for an upgrade: the version that the member's running agent reports")),
  /** From the order's arrival at the member to its receipt. */
  durationMs: milliseconds,
  at: unlisted(time).describe('milliseconds since 1970'),
})

/** `waiting`: not reached yet. `receiving`: it took the order. `ended`: it has a receipt. */
export const memberState = z
  .enum(['waiting', 'receiving', 'ready', 'switching', 'ended'])
  .describe('`ready` and `switching` only with batches or a window: it waits for its turn or its window; it is its turn')

export const windowAt = optional(unlisted(time).describe('while a ready member waits for its window: when that opens, ms since 1970'))

/** The state of one member of a delivery. */
export type DeliveryMember = Inferred<typeof deliveryMember>
export const deliveryMember = z.object({ name: member, state: memberState, haveBytes: byteCount, windowAt, receipt: optional(receipt) })

/** The shapes of the HTTP API for names, pinned copies, export and import. Clients import only the types. */
import { z } from 'zod'
import { answer, request } from '../../schemas/named-objects.ts'
import type { Copies } from '../contents/content-pins.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { optional, text } from '../../schemas/api-fields.ts'

const MAX_COPIES = 100

export const nameCondition = text.max(100).describe('only if the name stands for this content now; none: only if it does not exist')

/** A name and the content that it stands for. */
export type NameInfo = Inferred<typeof nameInfo>
export const nameInfo = answer('Name', 'A name and the content that it stands for.', {
  name: text,
  contentId: text,
  setAt: z.number().describe('milliseconds since 1970'),
  setBy: text.describe('the node at which it was set'),
})

export type NameList = Inferred<typeof nameList>
export const nameList = answer('NameList', 'All names, in order.', { names: z.array(nameInfo) })

export type NameOrder = Inferred<typeof nameOrder>
export const nameOrder = request('NameOrder', 'The content that a name is to stand for.', {
  content: text.max(300).describe('a content id, at least 8 digits of one, or name:NAME'),
  /** The name moves only if it stands for this content now; `none`: only if it does not exist. */
  if: optional(nameCondition),
})

export type NameChange = Inferred<typeof nameChange>
export const nameChange = answer('NameChange', 'A name that was set or removed.', {
  name: text,
  contentId: optional(text.describe('absent after a removal')),
  before: optional(text.describe('the content that it stood for')),
  keptBy: optional(z.array(text).describe('the nodes that have the change on their disks; absent with etcd')),
})

export const copiesOrder = request('CopiesOrder', 'How many replicas should pin a content.', {
  copies: z.int().min(1).max(MAX_COPIES),
})

export const copies: z.ZodType<Copies> = answer('Copies', 'The replicas that have pinned or unpinned a content.', {
  contentId: text,
  members: z.array(text),
})

/** Numbers of subjects, by kind. */
export type KindCounts = z.output<typeof kindCounts>
const kindCounts = z.object({ name: z.int(), source: z.int(), delivery: z.int() })

export type ImportResult = Inferred<typeof importResult>
export const importResult = answer('ImportResult', 'The subjects that an import has taken, and those that it has not.', {
  imported: kindCounts,
  unchanged: z.int().describe('the cluster has them as they are in the file, or newer'),
})

/** The last line of an export. */
export interface ExportEnd {
  /** The lines between the first one and this one. */
  records: number
  exported: KindCounts
  /** Deliveries that were left out because they still run. */
  running: number
}

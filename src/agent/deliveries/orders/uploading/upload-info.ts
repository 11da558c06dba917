/** The requests and answers of uploads (docs/specs/19-uploads.md). Only the API loads the schemas. All other code imports the types. */
import { z } from 'zod'
import type { Inferred } from '../../../schemas/inferred.ts'
import { answer, request } from '../../../schemas/named-objects.ts'
import { choiceFields, sendOrder } from '../order-requests.ts'

const optional = z.optional
const text = z.string()
const count = z.int().min(0)
const runs = z.array(z.tuple([count, count]).readonly()).readonly()

export type UploadRequest = Inferred<typeof uploadRequest>
export const uploadRequest = request('UploadRequest', 'Announces an upload, with the order that will follow.', {
  /** Its source is the client's path, which the agent only shows. */
  order: sendOrder,
  totalBytes: count,
  isTree: z.boolean().describe('the content is a directory'),
  files: count.describe('the number of files and links, or of directories if those are more'),
})

export type UploadInfo = Inferred<typeof uploadInfo>
export const uploadInfo = answer('Upload', 'The state of an upload.', {
  id: text,
  node: text.describe('the agent that takes it'),
  contentId: optional(text.describe('set once the agent has the manifest')),
  plan: optional(
    z
      .object({
        nonce: text.describe('hex; it goes into each proof'),
        missing: runs.describe('first chunk and count of each run whose bytes the client sends'),
        held: runs.describe('the same for the runs that the client proves; all other chunks repeat earlier ones'),
        codec: optional(z.literal('zstd').describe('set if the missing bytes of a window may be compressed')),
      })
      .describe('set once the agent has gathered the chunks that the cluster has'),
  ),
})

export type PathQuestion = Inferred<typeof pathQuestion>
export const pathQuestion = request('PathQuestion', "Asks about a path of the agent's machine.", {
  path: text.max(8192).startsWith('/'),
  read: optional(z.boolean().describe('read it as a delivery would, and give its content id')),
  ...choiceFields,
})

export type PathFacts = Inferred<typeof pathFacts>
export const pathFacts = answer('PathFacts', "The facts that tell whether the agent's path is the caller's.", {
  node: text,
  mayRead: z.boolean().describe("the caller may send the agent's paths; otherwise it is told nothing about them"),
  /** Absent if the agent finds nothing there. */
  found: optional(
    z.object({
      isTree: z.boolean(),
      bytes: count.describe('0 for a directory'),
      fileId: optional(text.describe('equal only for the very same file in the same boot of the same machine')),
    }),
  ),
  contentId: optional(text.describe('with `read`')),
})

export type FoundPath = NonNullable<PathFacts['found']>

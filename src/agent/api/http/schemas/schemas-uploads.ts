/** The shapes of the routes about uploads. */
import { z } from 'zod'
import type { PathFacts, PathQuestion, UploadInfo, UploadRequest } from '../../../deliveries/orders/uploading/upload-info.ts'
import { answer, request } from '../../../base/named-objects.ts'
import { choiceFields, sendOrder } from './schemas.ts'

const optional = z.exactOptional
const text = z.string()
const count = z.int().min(0)
const runs = z.array(z.tuple([count, count]).readonly()).readonly()

export const uploadRequest: z.ZodType<UploadRequest> = request('UploadRequest', 'Announces an upload, with the order that will follow.', {
  order: sendOrder,
  totalBytes: count,
  isTree: z.boolean().describe('the content is a directory'),
  files: count.describe('the number of files and links, or of directories if those are more'),
})

export const uploadInfo: z.ZodType<UploadInfo> = answer('Upload', 'The state of an upload.', {
  id: text,
  node: text.describe('the agent that takes it'),
  contentId: optional(text.describe('set once the agent has the manifest')),
  plan: optional(
    z
      .object({
        nonce: text.describe('hex; it goes into each proof'),
        missing: runs.describe('first chunk and count of each run whose bytes the client sends'),
        held: runs.describe('the same for the runs that the client proves; all other chunks repeat earlier ones'),
      })
      .describe('set once the agent has gathered the chunks that the cluster has'),
  ),
})

export const pathQuestion: z.ZodType<PathQuestion> = request('PathQuestion', "Asks about a path of the agent's machine.", {
  path: text.max(8192).startsWith('/'),
  read: optional(z.boolean().describe('read it as a delivery would, and give its content id')),
  ...choiceFields,
})

export const pathFacts: z.ZodType<PathFacts> = answer('PathFacts', "The facts that tell whether the agent's path is the caller's.", {
  node: text,
  mayRead: z.boolean().describe("the caller may send the agent's paths; otherwise it is told nothing about them"),
  found: optional(
    z.object({
      isTree: z.boolean(),
      bytes: count.describe('0 for a directory'),
      fileId: optional(text.describe('equal only for the very same file in the same boot of the same machine')),
    }),
  ),
  contentId: optional(text.describe('with `read`')),
})

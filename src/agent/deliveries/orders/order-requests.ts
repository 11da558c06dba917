/**
 * Orders as clients give them. The schemas are strict, so a misspelt key is an error.
 * Only the API loads the schemas. All other code imports the types.
 */
import { z } from 'zod'
import { HAZARD_CODES } from '../../../core/lib/hazards/hazard-table.ts'
import { MAX_SELECTOR_CHARACTERS } from '../../cluster/membership/selector.ts'
import type { Inferred } from '../../schemas/inferred.ts'
import { orderTerms, placingFields } from './order-schema.ts'
import { stepWishes } from './rolling/steps.ts'

const optional = z.optional
const text = z.string()
const terms = orderTerms.shape

const headers = z.record(text, text).describe('for the source; they go to the seed that fetches, are never logged and never written down')
const fresh = z.boolean().describe('read the source whole, even where it seems unchanged')
const staleIfError = z.boolean().describe('where the source of a URL cannot be reached, take the last content that it gave, with a warning')
const sourceKey = text
  .min(1)
  .max(8192)
  .describe("the identity of a URL's source: all URLs with the same key are one source; by default the URL without its signature")
const region = text.regex(/^[\w-]{1,64}$/)
const s3Key = text.regex(/^[\x21-\x7e]+$/)
export const s3Credentials = z.strictObject({
  accessKeyId: s3Key.max(256),
  secretAccessKey: optional(text.min(1).max(1024)),
  dayKey: optional(
    z
      .strictObject({
        key: text.regex(/^[0-9a-f]{64}$/),
        region,
        at: z
          .int()
          .min(0)
          .max(2 ** 47),
      })
      .describe('in place of the secret key: the signing key of signature version 4 for s3, a region and the day of `at` (ms since 1970)'),
  ),
  sessionToken: optional(s3Key.max(4096)),
  expiresAt: optional(z.int().min(0).describe('the end of temporary keys, ms since 1970')),
  renewalId: optional(text.regex(/^[0-9a-f]{32}$/).describe('a random id, under which PUT /v1/s3-keys/{id} gives newer keys')),
  origin: optional(text.max(4096).describe('where they were found, for error messages')),
})
export const s3 = z.strictObject({
  endpoint: optional(text.min(1).max(1024).describe("the URL of a store other than Amazon's")),
  region: optional(region),
  defaultRegion: optional(region.describe('is tried first where `region` is missing; the store may name another one')),
  fips: optional(z.boolean().describe("without `endpoint`: use Amazon's endpoint for FIPS 140")),
  dualStack: optional(z.boolean().describe("without `endpoint`: use Amazon's endpoint for IPv4 and IPv6")),
  pathStyle: optional(z.boolean().describe('the bucket is named in the path, and not in the host')),
  anonymous: optional(z.boolean().describe('requests are not signed, even where the agent has keys')),
  credentials: optional(s3Credentials),
})
const patterns = z
  .array(text.regex(/^[^\r\n]{1,1024}$/))
  .max(1024)
  .readonly()
export const hub = z.strictObject({
  endpoint: optional(text.min(1).max(1024).describe("the URL of the hub; by default the agent's HF_ENDPOINT, else Hugging Face's hub")),
  token: optional(s3Key.max(4096).describe("the caller's token; it goes only to the seed that reads, and from there to the hub")),
  include: optional(patterns.describe('take only files that match one of these patterns, as with hf download')),
  exclude: optional(patterns.describe('leave out files that match one of these patterns')),
})
/** The lowest rate, as for the option upload-rate. A slower relay is of no use to anybody. */
const MIN_RATE_BYTES_PER_SEC = 16_384
const rateBytesPerSec = z
  .number()
  .max(Number.MAX_SAFE_INTEGER)
  .refine((rate) => rate === 0 || rate >= MIN_RATE_BYTES_PER_SEC, `${MIN_RATE_BYTES_PER_SEC} is the least, or 0 for no limit`)
  .describe('the most that any machine sends for it, bytes per second; 0 is no limit')
export const orderId = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,128}$/)
  .describe('an id of your own: the same id again gives the same order')

export const allow = z.array(z.enum(HAZARD_CODES)).readonly().describe('the codes of hazards that are no reason to refuse this order')

const timeoutMs = terms.timeoutMs.int()

/** An order to take a release back; by default in the batches of that release. */
export type UndoOrder = Inferred<typeof undoOrder>
export const undoOrder = z.strictObject({
  toRelease: optional(
    text.min(1).max(128).describe('the id of a release, or at least 8 digits of its content id; by default the last good one'),
  ),
  selector: optional(
    text
      .min(1)
      .max(MAX_SELECTOR_CHARACTERS)
      .describe('the members, where several groups use the destination; by default those of the release'),
  ),
  batch: stepWishes.batch,
  maxFailed: stepWishes.maxFailed,
  timeoutMs: optional(timeoutMs),
  allow: optional(allow),
})

/** The fields that choose among the files of a source. */
export type ChoiceWishes = Inferred<z.ZodObject<typeof choiceFields>>
export const choiceFields = {
  exclude: optional(
    z
      .array(text.regex(/^[^\r\n]*$/))
      .refine((lines) => lines.length === 0 || lines.some((line) => line.trim() !== ''), 'every pattern is empty')
      .readonly()
      .describe("lines of a .gitignore, after those of the source's .polycastignore; excluded paths are neither sent nor removed"),
  ),
  sources: optional(
    z
      .array(text.min(1).max(8192))
      .min(1)
      .readonly()
      .describe('paths relative to the source, which are sent as its only entries; the destination keeps its own mode, owner and time'),
  ),
  copyLinks: optional(z.boolean().describe('deliver the targets of symbolic links in place of the links')),
  allowEmpty: optional(z.boolean().describe('the same as source-empty in `allow`')),
}

/** The part of a placing that a client chooses. The rest follows from other fields of its order. */
export const placing = z.strictObject(placingFields)

/** An order to deliver. */
export type SendOrder = z.output<typeof sendOrder>
export const sendOrder = z.strictObject({
  source: text.min(1).max(8192).describe("an absolute path of the agent's machine, a URL, a content id, or name:NAME"),
  selector: terms.selector.min(1),
  dest: optional(terms.dest.min(1)),
  createDirectories: optional(terms.createDirectories),
  timeoutMs: optional(timeoutMs),
  rateBytesPerSec: optional(rateBytesPerSec),
  priority: terms.priority,
  compress: optional(z.boolean().describe('false: no byte of it is compressed on its way; by default that happens where it saves time')),
  differences: terms.differences,
  name: optional(terms.name.min(1).max(255)),
  headers: optional(headers),
  fresh: optional(fresh),
  staleIfError: optional(staleIfError),
  sourceKey: optional(sourceKey),
  s3: optional(s3),
  hub: optional(hub),
  placing: optional(placing),
  allow: optional(allow),
  ...choiceFields,
  uploaded: optional(
    z
      .strictObject({ mode: z.int().min(0).max(0o1777), modifiedAtMs: z.number().min(-8.64e15).max(8.64e15) })
      .describe('the source is a content that the caller has uploaded from a path with these attributes; `exclude` has all its rules'),
  ),
  typedSource: optional(
    text
      .min(1)
      .max(8192)
      .describe("the caller's absolute path of the source, with a final slash if it was typed with one; by default `source`"),
  ),
  checkedAt: optional(
    z
      .number()
      .min(0)
      .max(8.64e15)
      .describe('when the caller saw that nobody writes to the path, ms since 1970; a later change must be finished'),
  ),
  dryRun: optional(z.boolean().describe('change nothing: each receipt has a preview')),
  here: optional(
    z
      .boolean()
      .describe(
        'whether this node is a receiver if the selector matches it; by default it is, but under `all` only with `dest` or an upload',
      ),
  ),
  requireAll: optional(
    z
      .boolean()
      .describe('true: even machines that are long gone are waited for, also by a standing order; false: as absent-members in `allow`'),
  ),
  requireInventory: optional(z.boolean().describe('as `requireAll`, and the cluster must have an inventory')),
  ...stepWishes,
  standing: optional(
    z
      .boolean()
      .describe(
        "members that come later get it too, until a newer one replaces it; by default as the destination's last order; false ends that one",
      ),
  ),
  id: optional(orderId),
})

/** An order to bring a content to this node. */
export type GetOrder = z.output<typeof getOrder>
export const getOrder = z.strictObject({
  source: text.min(1).max(8192).describe('a URL, a content id or at least 8 digits of one, or name:NAME'),
  output: optional(text.min(1).max(4096).describe("absolute path on the agent's machine to write it to")),
  overwrite: optional(z.boolean().describe('replace an existing path; by default files are replaced and directories are not')),
  digest: optional(text.min(1).max(200).describe('sha256:…, sha512:… or blake3:… of the bytes')),
  priority: terms.priority,
  headers: optional(headers),
  fresh: optional(fresh),
  staleIfError: optional(staleIfError),
  sourceKey: optional(sourceKey),
  s3: optional(s3),
  hub: optional(hub),
  allow: optional(allow),
  id: optional(orderId),
})

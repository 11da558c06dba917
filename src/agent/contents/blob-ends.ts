/** The end of a blob on this node: it is whole, was found wrong, or does not come. */
import type { DataPlane } from '../data-plane/data-plane.ts'
import { asPolycastError } from '../errors.ts'
import type { BlobRegister } from './blob-register.ts'
import type { ServiceLog } from './calls.ts'
import type { KnownContents } from './known-contents.ts'

export interface BlobPartsHost {
  readonly dataPlane: DataPlane
  readonly register: BlobRegister
  readonly log: ServiceLog
}

/** Remembers which content has the bytes of a digest, which this node or the one that read them has proved. */
export async function keepWhole({ known }: { readonly known: KnownContents }, digest: string, contentId: string): Promise<void> {
  if (known.contentOfDigest(digest) !== contentId) await known.record({ t: 'digest', digest, contentId })
}

/** Of a blob that is built again and again the last build is what the next one is made of: it stays longest when room is needed, in place of older ones. */
export async function keepAsBase(
  { dataPlane, known, log }: Pick<BlobPartsHost, 'dataPlane' | 'log'> & { readonly known: KnownContents },
  contentId: string,
  older: Iterable<string>,
): Promise<void> {
  const former = [...older].flatMap((digest) => known.contentOfDigest(digest) ?? [])
  for (const id of new Set([...former, contentId])) {
    try {
      if ((await dataPlane.content(id)) !== undefined) await dataPlane.setImageBase(id, id === contentId)
    } catch (error) {
      log.debug({ content: id, reason: asPolycastError(error).message }, 'how long a build of a blob is kept was not noted')
    }
  }
}

/** Removes what is here of a blob in contents that never became whole. One that others still fetch from here stays for now. */
export async function removeParts({ register, dataPlane, log }: BlobPartsHost, digest: string): Promise<void> {
  for (const part of register.parts(digest)) {
    try {
      if ((await dataPlane.content(part))?.state === 'partial') await dataPlane.remove(part)
      register.forgetPart(digest, part)
    } catch (error) {
      log.debug({ content: part, reason: asPolycastError(error).message }, 'a part of a blob stays for now')
    }
  }
}

/** Throws away what came of a blob whose digest was found wrong: nobody is to go on from bytes of which some are. */
export async function discard({ register, dataPlane, log }: BlobPartsHost, digest: string, last?: string): Promise<void> {
  for (const part of new Set([...register.parts(digest), ...(last === undefined ? [] : [last])])) {
    register.forgetPart(digest, part)
    try {
      if ((await dataPlane.content(part)) !== undefined) await dataPlane.remove(part, { force: true })
    } catch (error) {
      log.warn({ content: part, reason: asPolycastError(error).message }, 'bytes with a wrong digest could not be removed')
    }
  }
}

/** The bookkeeping at the end of a blob on this node: when it is whole, has a wrong digest, or never arrives. */
import { asPolycastError } from '../../../../system/errors.ts'
import type { Node } from '../../../cluster/node/node.ts'
import type { BlobRegister } from './blob-register.ts'
import type { KnownContents } from '../known-contents.ts'

interface Parts extends Pick<Node, 'dataPlane' | 'log'> {
  readonly known: KnownContents
  readonly register: BlobRegister
}

/** Records which content has the bytes of a digest. This node, or the node that read the registry, has verified the digest. */
export async function keepWhole({ known }: Parts, digest: string, contentId: string): Promise<void> {
  if (known.contentOfDigest(digest) !== contentId) await known.record({ t: 'digest', digest, contentId })
}

/**
 * Marks the newest build of a blob as the base of the next one, in place of its likeliest older build. The other older blobs may be the
 * bases of other images or platforms. Bases are evicted last.
 */
export async function keepAsBase({ dataPlane, known, log }: Parts, contentId: string, older: Iterable<string>): Promise<void> {
  const former = [...older].flatMap((digest) => known.contentOfDigest(digest) ?? []).slice(0, 1)
  for (const id of new Set([...former, contentId])) {
    try {
      if ((await dataPlane.content(id)) !== undefined) await dataPlane.setImageBase(id, id === contentId)
    } catch (error) {
      log.debug({ content: id, reason: asPolycastError(error).message }, 'a blob could not be marked as the base of its next build')
    }
  }
}

/** Removes the partial contents of a blob. A content that other nodes still fetch from here stays for now. */
export async function removeParts({ register, dataPlane, log }: Parts, digest: string): Promise<void> {
  for (const part of register.parts(digest)) {
    try {
      if ((await dataPlane.content(part))?.state === 'partial') await dataPlane.remove(part)
      register.forgetPart(digest, part)
    } catch (error) {
      log.debug({ content: part, reason: asPolycastError(error).message }, 'a partial blob could not be removed yet')
    }
  }
}

/** Removes all contents of a blob whose digest was wrong, so that no reading resumes from bad bytes. */
export async function discard({ register, dataPlane, log }: Parts, digest: string, last?: string): Promise<void> {
  for (const part of new Set([...register.parts(digest), ...(last === undefined ? [] : [last])])) {
    register.forgetPart(digest, part)
    try {
      if ((await dataPlane.content(part)) !== undefined) await dataPlane.remove(part, { force: true })
    } catch (error) {
      log.warn(
        { logCode: 'blob-not-removed', content: part, reason: asPolycastError(error).message },
        'bytes with a wrong digest could not be removed',
      )
    }
  }
}

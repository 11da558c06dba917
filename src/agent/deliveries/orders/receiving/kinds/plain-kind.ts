/** A plain delivery: it writes the content to its destination, and then runs its hook if it has one. */
import { serialiseError } from '../../../../../system/errors.ts'
import { failureOfPlain } from '../../../releases/hooks.ts'
import type { ReleasePlace } from '../../../releases/releases.ts'
import { checkFile } from '../file-check.ts'
import type { OrderContent } from '../order-content.ts'
import type { OrderKind, Outcome } from '../order-kind.ts'
import { isInPlace } from '../own-source.ts'

export function plainKind(content: OrderContent): OrderKind {
  const { dataPlane, writes } = content.parts
  const check = content.record.steps?.check
  let dest: ReleasePlace | undefined
  let isSource = false
  return {
    async prepare() {
      dest = await content.checkRoom()
      isSource = await isInPlace(content.parts, content.record.id, dest.path)
      await content.prepareUpdate(dest.path)
      return dest.path
    },
    async fetch() {
      // A directory that is replaced whole is written anew, so no file at the destination stays.
      const fetching = content.fetch({ dest: content.record.placing?.replace === true ? undefined : dest?.path })
      if (dest !== undefined && !isSource) content.stageEarly(dest)
      const { contentId } = await fetching
      const writesAtFetch = writes.count
      const place = await content.resolve()
      return {
        final: {
          place,
          contentId,
          // A delivered file may be the only copy, and another order may have replaced it meanwhile.
          isGone: async () => writes.count !== writesAtFetch && (await dataPlane.content(contentId))?.state !== 'complete',
          before: check === undefined ? undefined : () => checkFile(content, check, place.path, contentId),
          async apply(spared) {
            const files = (await isInPlace(content.parts, content.record.id, place.path))
              ? undefined
              : await content.write(contentId, place, spared)
            return { contentId, path: place.path, files }
          },
          runHook: () => runHook(content, place.path, contentId),
        },
      }
    },
  }
}

/** Errors: shutting-down. */
export async function runHook({ parts, record }: OrderContent, path: string, contentId: string): Promise<Outcome> {
  const hook = await parts.hooks.run(record.steps?.hook ?? '', { deliveryId: record.id, action: 'deliver', path, dest: path, contentId })
  const error = failureOfPlain(hook, path)
  return error === undefined ? { hook } : { status: 'failed', hook, error: serialiseError(error) }
}

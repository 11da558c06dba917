/** `polycast image rm`, `pin` and `unpin`: on this node or on the members of a selector, with a receipt from each. */
import type { ImageAction, ImageChange, ImageReceipt } from '../../agent/images/distribution/image-info.ts'
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'
import type { Context } from '../client/context.ts'
import { explain, Failure, failure } from '../client/failure.ts'
import { formatBytes, formatTable, printable, shortSelector } from '../terminal/formatting.ts'

interface ChangeOptions {
  readonly to?: string
  readonly force?: boolean
  readonly allow?: readonly Hazard[]
}

const WORDS: Readonly<Record<ImageAction, { done: string; absent: string; bytes: string }>> = {
  remove: { done: 'removed', absent: 'not there', bytes: '>FREED' },
  pin: { done: 'pinned', absent: 'not there', bytes: '>SIZE' },
  unpin: { done: 'unpinned', absent: 'not pinned', bytes: '>SIZE' },
}

/** Returns the command for an action. The command resolves with its exit code. */
export function changeImage(action: ImageAction): (context: Context, image: string, options: ChangeOptions) => Promise<number> {
  return async (context, image, { to, force, allow }) => {
    const body = { action, image, selector: to, force, allow }
    const change = await context.api.json('POST /v1/image-changes', { body })
    const { members } = change
    const errors = members.flatMap(({ error }) => error ?? [])
    if (to === undefined && errors[0] !== undefined) throw new Failure(errors[0])
    if (!context.isJson) for (const warning of change.warnings ?? []) context.note(`polycast: ${printable(warning)}\n`)
    if (action !== 'pin' && members.every(({ status }) => status === 'absent')) {
      const where = `${action === 'unpin' ? 'pinned ' : ''}${to === undefined ? 'on this node' : `on the members of ${shortSelector(to)}`}`
      throw await failure('image-not-found', { name: change.image, where })
    }
    context.report(change, () => changeText(change))
    if (!context.isJson) for (const error of new Map(errors.map((one) => [one.code, one])).values()) context.note(explain(error))
    return errors.length === 0 ? 0 : 3
  }
}

function changeText({ action, image, members }: ImageChange): string {
  const words = WORDS[action]
  const resultOf = ({ status, error }: ImageReceipt): string =>
    status === 'done' || status === 'absent' ? words[status] : `${status}: ${error?.code}`
  const rows = members.map((one) => [
    one.name,
    resultOf(one),
    one.status === 'done' ? formatBytes(one.bytes) : '',
    one.digests.map((digest) => digest.slice(0, 19)).join(' '),
  ])
  const count = members.filter(({ status }) => status === 'done').length
  const summary = `${printable(image)}: ${words.done} on ${count} of ${members.length} ${members.length === 1 ? 'member' : 'members'}\n`
  return `${formatTable(['MEMBER', 'RESULT', words.bytes, 'DIGEST'], rows)}${summary}`
}

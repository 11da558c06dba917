/** `polycast send --watch`: delivers a path at once, and again after each change, one delivery at a time (docs/operating/deliveries.md). */
import { stat } from 'node:fs/promises'
import { isAbsolute } from 'node:path'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { nativePath } from '../../../system/files/native-path.ts'
import type { Context } from '../../client/context.ts'
import { milliseconds } from '../../arguments/duration.ts'
import { failure, INTERRUPTED } from '../../client/failure.ts'
import { printable } from '../../terminal/formatting.ts'
import { Sender } from './watch-sender.ts'
import type { Deliver } from './watch-sender.ts'
import { SourceWatch } from './watch-source.ts'

/** The flags of `send` that matter here; all others are in the order already. */
export interface WatchFlags {
  readonly pause?: string
}

const DEFAULT_PAUSE = '2s'

/** Runs until Ctrl-C, and returns the exit code. Errors: usage; at the start also path-not-found and api-unreachable. */
export async function watch(context: Context, order: SendOrder, flags: WatchFlags, deliver: Deliver): Promise<number> {
  if (!isAbsolute(order.source))
    throw await failure('usage', { reason: '--watch takes a file or directory of this machine: a URL or a content id cannot be watched.' })
  const tell = (text: string): void => context.note(`polycast: ${printable(text)}\n`)
  const pauseMs = await milliseconds('--pause', flags.pause ?? DEFAULT_PAUSE)
  const { exclude, sources, copyLinks, allowEmpty, release = false, hook, placing } = order
  const source = new SourceWatch(order.source, {
    pauseMs,
    signal: context.interrupted,
    tell,
    exclude,
    sources,
    copyLinks,
    allowEmpty,
    isWhole: release || placing?.replace === true,
    // Bytes are compared only for a release or a hook. In other cases it is harmless to send the same bytes again, because the members
    // leave their files as they are.
    comparesBytes: release || hook !== undefined,
  })
  try {
    const stamp = await source.now()
    if (source.isMissing) throw await whyMissing(order.source)
    tell(`watching ${printable(order.source)}; Ctrl-C ends that`)
    return await new Sender(context, order, source, deliver).run(stamp ?? (await source.next('')))
  } catch (error) {
    if (context.interrupted.aborted && error instanceof Error && error.name === 'AbortError') return INTERRUPTED
    throw error
  } finally {
    source.close()
  }
}

async function whyMissing(path: string): Promise<Error> {
  const { fail } = await import('../../../system/errors.ts')
  const { fromErrno } = await import('../../../system/errno.ts')
  return stat(nativePath(path)).then(
    () => fail('path-not-found', { path }),
    (error: unknown) => fromErrno(error, { doing: 'read-path', path }),
  )
}

/** `polycast image pull`: brings an image to the stores of members, with a receipt from each. */
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'
import type { Priority } from '../../core/lib/priority.ts'
import type { PullOrder } from '../../agent/images/distribution/preheat/preheat-info.ts'
import type { Context } from '../client/context.ts'
import { milliseconds } from '../arguments/duration.ts'
import { failure } from '../client/failure.ts'
import { follow } from '../send/send.ts'
import { printable } from '../terminal/formatting.ts'
import { savedLogin } from './registry-login.ts'

/** The flags of `polycast image pull`. */
export interface PullOptions {
  readonly to: string
  readonly platform?: readonly string[]
  readonly timeout?: string
  readonly priority?: Priority
  readonly authfile?: string
  readonly allow?: readonly Hazard[]
}

/** Runs the command and returns its exit code. */
export async function pullImage(context: Context, image: string, options: PullOptions): Promise<number> {
  const order = await orderOf(context, image, options)
  return follow(context, order.id, order)
}

async function orderOf(
  context: Context,
  image: string,
  { to, platform, timeout, priority, authfile, allow }: PullOptions,
): Promise<PullOrder & { id: string }> {
  const { formatImage, parseImage } = await import('../../agent/images/distribution/reference.ts')
  const { newId } = await import('../../agent/deliveries/orders/ids.ts')
  const name = parseImage(image)
  if (typeof name === 'string') throw await failure('image-name-invalid', { name: image, reason: name })
  const warn = (reason: string): void => context.note(`polycast: ${printable(reason)}\n`)
  const login = await savedLogin(formatImage({ host: name.host, name: name.name }), authfile, warn)
  return {
    id: newId('pull', Date.now()),
    image,
    selector: to,
    platforms: platform && platform.flatMap((list) => list.split(',')),
    timeoutMs: timeout === undefined ? undefined : await milliseconds('--timeout', timeout),
    priority,
    allow,
    login: login && { ...login },
  }
}

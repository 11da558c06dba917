/** Says what a transfer yields to, for progress lines, `polycast why` and the dashboard. */
import type { Yielding } from './priority.ts'
import { formatLinkRate, someNames } from './quantities.ts'

/** Describes the traffic that a transfer yields to, such as `14.0 Mbit/s of other traffic`. */
export function rivalText({ to, bytesPerSec }: Yielding): string {
  const traffic = to === 'traffic' ? 'other traffic' : 'transfers with a higher priority'
  return bytesPerSec > 0 ? `${formatLinkRate(bytesPerSec)} of ${traffic}` : traffic
}

/** Returns a text such as `yielding to 14.0 Mbit/s of other traffic at web1 (also at web2)`, or an empty one if no member yields. */
export function yieldingText([first, ...others]: readonly (Yielding & { readonly member: string })[] = []): string {
  if (first === undefined) return ''
  const also = others.length === 0 ? '' : ` (also at ${someNames(others.map(({ member }) => member))})`
  return `yielding to ${rivalText(first)} at ${first.member}${also}`
}

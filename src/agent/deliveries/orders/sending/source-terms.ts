/** Tells the receivers of an order which source it has, and how that was typed. Their checks for hazards need both (outputs/hazards). */
import { posix } from 'node:path'
import { sourceIdOf } from '../../../../outputs/hazards/source-lineage.ts'
import type { Placing } from '../../../../outputs/placing.ts'
import { modesOfSource } from '../../../../outputs/private-source.ts'
import { placingOf } from '../allowed-hazards.ts'
import { releaseChecks } from '../destinations/release-dest.ts'
import type { SendOrder } from '../order-requests.ts'

/** The placing that the receivers get. Images and upgrades go to no destination of the user's. */
export function placingWithSource(order: SendOrder): Placing | undefined {
  if (order.asImage !== undefined || order.asProgram !== undefined) return placingOf(order)
  const { typedSource: typed = order.source, sourceKey } = order
  const isPath = typed.startsWith('/') || (order.typedSource !== undefined && !typed.startsWith('name:'))
  // The login and the query of a URL may be secrets, and a signature is new each time.
  const place = isPath ? placeOf(typed, order.sources) : (sourceKey ?? typed.replace(/\/\/[^/]*@/, '//').replace(/[?#].*/s, ''))
  const typedName = isPath ? nameIfMisread(order, typed) : undefined
  // An order that names a mode needs none from its source, so older agents can take it too.
  return {
    ...placingOf(order),
    ...releaseChecks(order),
    ...(order.placing?.mode === undefined && modesOfSource(order)),
    sourceId: sourceIdOf(place),
    ...(typedName !== undefined && { typedName }),
  }
}

/** Several sources are known by their directory, or by all of their directories if they lie in more than one. */
function placeOf(typed: string, sources: readonly string[] = ['.']): string {
  return [...new Set(sources.map((one) => posix.join(typed, posix.dirname(one), '/')))].toSorted().join('\0')
}

/** The source's name with its slash, if both it and the destination end with one, or neither does. */
function nameIfMisread({ dest = '', name, sources, release }: SendOrder, typed: string): string | undefined {
  const own = posix.basename(posix.normalize(typed))
  if (dest === '' || own === '' || (name ?? own) !== own || sources !== undefined || release === true) return undefined
  const hasSlash = /\/\.?$/.test(typed)
  return hasSlash === dest.endsWith('/') ? own + (hasSlash ? '/' : '') : undefined
}

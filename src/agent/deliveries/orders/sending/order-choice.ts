/** Turns the fields of an order that choose among a source's files into the choice for its reading, and the rules for its receivers. */
import { basename } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { unlessEmpty } from '../../../../core/lib/json/optional-fields.ts'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { fail } from '../../../../system/errors.ts'
import { anchored, checkedRules, rulesFor, type SourceChoice } from '../../../../outputs/source-choice.ts'
import type { RecordedSource, SourceName } from '../../contents/source-name.ts'
import type { HubAccess } from '../../../transfer/sources/hub/hub-access.ts'
import type { FileAttributes } from '../../../../outputs/placing.ts'
import type { OrderRecord } from '../ledger/ledger-records.ts'
import type { ChoiceWishes } from '../order-requests.ts'
import type { RuledOrder } from './rule-checks.ts'

/**
 * Undefined if all of the source is delivered as it is. `secretsIn` is the data directory of a secured node.
 * Errors: usage, exclusion-misread, rules-unusable, path-not-readable.
 */
export async function choiceOf(
  order: ChoiceWishes & RuledOrder & { readonly uploaded?: object },
  source: SourceName,
  isTree: boolean | undefined,
  secretsIn: string | undefined,
): Promise<SourceChoice | undefined> {
  const { exclude: given = [], sources, copyLinks = false, allowEmpty = false, uploaded } = order
  const exclude = given.map(anchored)
  // The client has applied the rules. The receivers still need them, to spare the excluded paths.
  if (source.kind === 'id' && uploaded !== undefined)
    return exclude.length === 0 ? undefined : { rules: checkedRules(exclude, 'the order') }
  if (sources !== undefined && (source.kind !== 'path' || isTree === false))
    throw fail('usage', { reason: 'Several sources are named relative to a directory of this machine.' })
  if (source.kind === 'id' && (exclude.length > 0 || copyLinks))
    throw fail('usage', { reason: 'A content is delivered as it is. To exclude files or copy links, send its directory.' })
  if (isTree === false && exclude.length > 0)
    throw fail('usage', { reason: 'Files are excluded from a directory or a prefix of S3, and the source is a file.' })
  if (source.kind === 'id' || isTree === false) return undefined
  checkedRules(exclude, 'the order')
  // Sources from several directories share no ignore file.
  const isInOne = sources?.every((one) => basename(one) === one) !== false
  const rules = source.kind === 'path' && isInOne ? await rulesFor(source.path, exclude) : exclude
  if (rules.length > 0) await (await import('./rule-checks.ts')).checkRules(rules, source.kind === 'path' ? source.path : undefined, order)
  return unlessEmpty({
    rules: rules.length === 0 ? undefined : rules,
    sources,
    copiesLinks: copyLinks || undefined,
    secretsIn: copyLinks ? secretsIn : undefined,
    allowsEmpty: allowEmpty ? true : undefined,
  })
}

/**
 * The attributes that receivers get for a path. A release of several sources gets the mode of the sources' directory.
 * That may be /tmp, so receivers are told a mode with which only the owner can write.
 */
export function attributesFor({ sources }: ChoiceWishes, attributes: FileAttributes): FileAttributes {
  return sources === undefined ? attributes : { ...attributes, mode: attributes.mode & 0o755, hasSeveralSources: true }
}

/** Whether a repeated order asks for the recorded choice. The rules of the source's own file come first there, and are not compared. */
export function isSameChoice({ exclude = [] }: ChoiceWishes, { rules = [] }: SourceChoice = {}): boolean {
  return exclude.every((rule, index) => anchored(rule) === anchored(rules[rules.length - exclude.length + index] ?? ''))
}

/** Whether a repeated order asks for the recorded files of a hub. */
export function isSameHubChoice({ include, exclude }: HubAccess = {}, source?: RecordedSource): boolean {
  return source?.kind !== 'url' || isDeepStrictEqual([include, exclude], [source.hub?.include, source.hub?.exclude])
}

/**
 * The placing with the rules for paths that receivers never remove: the source's own, then the order's. A release is written anew, so it
 * has nothing to spare. `replace` together with `delete` discards the excluded paths. Errors: excluded-removed.
 */
export function sparing(
  { placing, choice, steps }: Pick<OrderRecord, 'placing' | 'choice' | 'steps'>,
  sourceRules: readonly string[] = [],
): Pick<OrderRecord, 'placing'> {
  const spare = [...sourceRules, ...(choice?.rules ?? [])]
  if (spare.length === 0 || steps?.isRelease === true) return {}
  if (placing?.replace !== true || placing.delete !== true) return { placing: { ...placing, spare } }
  if (allows(placing, 'excluded-removed')) return {}
  throw fail('excluded-removed', {})
}

/**
 * The names that an order of several sources has in its destination. Its rules end with one that excludes every entry, followed by one for
 * each source. The names are read from these rules, because they are signed, and because they decide what a receiver may remove.
 */

/** The terms of an order that tell its names. */
export interface NamingTerms {
  readonly attributes?: { readonly hasSeveralSources?: true }
  readonly placing?: { readonly spare?: readonly string[]; readonly replace?: boolean }
  readonly steps?: { readonly isRelease?: true; readonly undoes?: string }
}

/** An order, and its destination. */
interface Placed extends NamingTerms {
  readonly path: string
}

export const EVERY_ENTRY = '/*'

/** The pattern of a `.gitignore` that matches one name at the top. */
export function patternOf(name: string): string {
  return `/${name.replaceAll(/[\\*[\] ]/g, '\\$&').replaceAll('?', '[?]')}`
}

/** Undefined unless the order has several sources and leaves all other entries of its destination alone. */
export function sourceNamesOf({ attributes, placing: { spare = [], replace } = {}, steps }: NamingTerms): string[] | undefined {
  if (attributes?.hasSeveralSources !== true || replace === true || steps?.isRelease === true || steps?.undoes !== undefined)
    return undefined
  const start = spare.lastIndexOf(EVERY_ENTRY) + 1
  // A watch appends rules that exclude the files which it holds back.
  const rules = spare.slice(start).filter((rule) => rule.startsWith('!'))
  const names = rules.map((rule) => rule.slice(2).replaceAll(/\\(.)|\[(\?)\]/gs, '$1$2'))
  const arePlain = names.every((name, index) => rules[index] === `!${patternOf(name)}` && !/^\.{0,2}$|\//.test(name))
  return start > 0 && names.length > 0 && arePlain ? names : undefined
}

/** The paths that an order writes: one for each of several sources, and otherwise its destination `path`. */
export function placesOf(terms: NamingTerms, path: string): string[] {
  const prefix = path === '.' ? '' : `${path.replace(/\/\.?$/, '')}/`
  return sourceNamesOf(terms)?.map((name) => prefix + name) ?? [path]
}

/** Whether an order writes to all places of another, so that it leaves nothing for that one to do. */
export function covers(one: Placed, other: Placed): boolean {
  const places = new Set(placesOf(one, one.path))
  return places.has(other.path) || placesOf(other, other.path).every((place) => places.has(place))
}

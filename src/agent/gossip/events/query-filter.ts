/** A selector as the filters of a query, so that only the members that it means answer. */
import type { QueryFilter } from '../../../core/gossip/codec/serf-messages.ts'
import type { Selector } from '../../membership/selector.ts'

/** Filters that match what the selector matches: names as they are, the values of a tag as one regular expression. */
export function queryFilters({ terms }: Selector): QueryFilter[] {
  return [...terms].map(([key, values]) =>
    key === 'name'
      ? { type: 'nodes', nodes: [...values] }
      : { type: 'tag', tag: key, expression: `^(?:${[...values].map(quote).join('|')})$` },
  )
}

/** The same filters as several queries, each member in one of them, where one has no room for all names; undefined where that does not help. */
export function splitFilters(
  filters: readonly QueryFilter[],
  fits: (filters: readonly QueryFilter[]) => boolean,
): QueryFilter[][] | undefined {
  if (fits(filters)) return [[...filters]]
  const index = filters.findIndex((filter) => filter.type === 'nodes' && filter.nodes.length > 1)
  const names = filters[index]
  if (names?.type !== 'nodes') return undefined
  const half = Math.ceil(names.nodes.length / 2)
  const parts = [names.nodes.slice(0, half), names.nodes.slice(half)].map((nodes) =>
    splitFilters(filters.with(index, { type: 'nodes', nodes }), fits),
  )
  return parts.includes(undefined) ? undefined : parts.flatMap((part) => part ?? [])
}

/** A value as the regular expression (Go's and JavaScript's) that matches it alone. */
function quote(value: string): string {
  return value.replaceAll(/[\\.+*?()|[\]{}^$]/g, String.raw`\$&`)
}

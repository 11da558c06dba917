/** Filters members for `serf members -status … -name … -tag …`. */
import { compileExpression, type Expression } from '../../../core/gossip/serf/expression.ts'
import type { GossipMember } from '../gossip/gossip-schemas.ts'

export interface MemberFilter {
  /** By tag: a regular expression for its value. A missing tag counts as an empty value. */
  readonly tags: ReadonlyMap<string, string>
  /** Regular expressions; an empty one matches everything. */
  readonly status: string
  readonly name: string
}

/** Returns the members that match all parts of the filter, or an error text if an expression is invalid. */
export function filterMembers(members: readonly GossipMember[], filter: MemberFilter): GossipMember[] | string {
  const conditions: { readonly expression: Expression; readonly valueOf: (member: GossipMember) => string }[] = []
  const wanted: [source: string, valueOf: (member: GossipMember) => string][] = [...filter.tags].map(([tag, source]) => [
    source,
    ({ tags }) => (Object.hasOwn(tags, tag) ? (tags[tag] as string) : ''),
  ])
  if (filter.status !== '') wanted.push([filter.status, ({ status }) => status])
  if (filter.name !== '') wanted.push([filter.name, ({ name }) => name])
  for (const [source, valueOf] of wanted) {
    // As in Serf, there are no parentheses: the anchors bind only to the first and the last alternative.
    const expression = compileExpression(`^${source}$`)
    if (typeof expression === 'string') return `Failed to compile regex: ${expression}`
    conditions.push({ expression, valueOf })
  }
  return members.filter((member) => conditions.every(({ expression, valueOf }) => expression.matches(valueOf(member))))
}

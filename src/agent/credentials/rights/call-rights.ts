/**
 * The table of all calls between nodes, with the part that a limited member may take in each (docs/specs/22-outbound.md §7).
 * Its seed applies the table to every call that it passes on, and each member does so for the calls on its own links.
 */
import { beyondLimits, type MemberLimits, type Service } from './member-limits.ts'

/** A limited member makes the call, answers it, does both or neither. With a service it makes the call if its token has that service. */
type Part = 'makes' | 'answers' | 'both' | 'neither' | Service

export const CALL_RIGHTS = {
  // Moving bytes. The handlers of `content.open` and of chains also check which content or chain is meant.
  'link.ping': 'both',
  'node.time': 'both',
  'link.forward': 'both',
  'link.dial-back': 'both',
  'swarm.head': 'both',
  'swarm.accuse': 'both',
  'swarm.probe': 'both',
  'swarm.pace': 'both',
  'swarm.queue': 'both',
  'swarm.priority': 'both',
  'swarm.group-pace': 'both',
  'swarm.lanes': 'both',
  'swarm.lanes-end': 'both',
  'swarm.parallel': 'both',
  'swarm.share': 'both',
  'swarm.close': 'both',
  'site.share': 'both',
  'content.open': 'both',
  'content.sealed': 'both',
  'content.difference': 'both',
  'content.rates': 'both',
  'blob.standing': 'both',
  'blob.difference': 'both',
  'chain.read': 'both',
  'chain.values': 'both',
  'chain.segments': 'both',
  'chain.push': 'both',
  'chain.key': 'both',
  'topic.fate': 'both',
  // Reports about itself, and the search for the layers of an ordered image.
  'delivery.receipt': 'makes',
  'delivery.progress': 'makes',
  'delivery.output': 'makes',
  'delivery.ready': 'makes',
  'delivery.confirm': 'makes',
  'payload.receipt': 'makes',
  'images.standing': 'makes',
  'blob.ask': 'makes',
  'chain.keep': 'makes',
  'trust.used': 'makes',
  'trust.signs': 'makes',
  'trust.key': 'makes',
  'inventory.report': 'makes',
  'inventory.retire': 'makes',
  // Orders for it, and questions about itself.
  'link.leg': 'answers',
  'delivery.offer': 'answers',
  'delivery.place': 'answers',
  'delivery.roll': 'answers',
  'delivery.guard': 'answers',
  'delivery.notice': 'answers',
  'delivery.ask': 'answers',
  'delivery.wait': 'answers',
  'delivery.cancel': 'answers',
  'release.in-use': 'answers',
  'orders.policy': 'answers',
  'node.api': 'answers',
  'inventory.tags': 'answers',
  'content.limit': 'answers',
  'content.yielding': 'answers',
  'content.part': 'answers',
  'images.bring': 'answers',
  'images.leave': 'answers',
  'images.change': 'answers',
  'chain.clear': 'answers',
  'chain.figures': 'answers',
  'topic.removals': 'answers',
  'topic.bookmark': 'answers',
  'board.swarm': 'answers',
  'board.registry': 'answers',
  'why.facts': 'answers',
  'trust.news': 'answers',
  // A seed asks a registry for it.
  'images.relay': 'images',
  'images.fetch': 'images',
  // A seed asks the cache's upstreams for it.
  'cache.ask': 'cache',
  'cache.read': 'cache',
  'cache.more': 'cache',
  'cache.fetch': 'cache',
  'cache.last': 'cache',
  'cache.body': 'cache',
  // Keys, records, the deliveries of others, and answers that other members would believe.
  'trust.tell': 'neither',
  'trust.admit': 'neither',
  'trust.try-reach': 'neither',
  'trust.groups': 'neither',
  'seed.status': 'neither',
  'seed.appoint': 'neither',
  'seed.copy': 'neither',
  'seed.resign': 'neither',
  'seed.order': 'neither',
  'seed.steer': 'neither',
  'records.read': 'neither',
  'records.write': 'neither',
  'records.copy': 'neither',
  'records.compare': 'neither',
  'records.sums': 'neither',
  'deliveries.index': 'neither',
  'deliveries.show': 'neither',
  'delivery.command': 'neither',
  'delivery.drives': 'neither',
  'delivery.lock': 'neither',
  'delivery.unlock': 'neither',
  'orders.time': 'neither',
  'content.pin': 'neither',
  'content.unpin': 'neither',
  's3.sign': 'neither',
  'blob.begin': 'neither',
  'images.ask': 'neither',
  'images.tell': 'neither',
  'cache.tell': 'neither',
} as const satisfies Record<string, Part>

/** A new call needs a row here before it compiles. */
export type CallName = keyof typeof CALL_RIGHTS

/** Refuses a call that its caller may not make. `limits` is undefined for a full member. Errors: member-limited. */
export function checkMayMake(caller: string, limits: MemberLimits | undefined, method: string): void {
  const part = partIn(method)
  if (limits === undefined || part === 'makes' || part === 'both') return
  if (part === 'answers' || part === 'neither') throw beyondLimits(caller, `make the call ${method.slice(0, 128)}`)
  if (limits.services?.includes(part) !== true)
    throw beyondLimits(caller, part === 'images' ? 'have a seed ask a registry' : "use the seeds' cache", `--allow ${part}`)
}

/** Refuses to send a call to a member that must not see it, or whose answer must not count. Errors: member-limited. */
export function checkMayAnswer(called: string, limits: MemberLimits | undefined, method: string): void {
  const part = partIn(method)
  if (limits !== undefined && part !== 'answers' && part !== 'both') throw beyondLimits(called, `answer the call ${method.slice(0, 128)}`)
}

function partIn(method: string): Part {
  return Object.hasOwn(CALL_RIGHTS, method) ? CALL_RIGHTS[method as CallName] : 'neither'
}

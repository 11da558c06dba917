/**
 * Gathers the evidence for a question, in two rounds of calls of bounded size.
 *
 * The first round asks the slowest receivers, and a sample of the others to compare with. The second asks the members that those name: the
 * origin of the swarm, and the peers that fed them. So a question costs as much with 5,000 members as with 100.
 */
import { agentSources, type BoardSources } from '../board/board-sources.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { TransferFacts } from '../../transfer/data-plane/meters/transfer-facts.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import type { Asker } from '../../deliveries/orders/sight/viewers.ts'
import type { Evidence, Witness } from './judging/evidence.ts'
import { slowestFirst, transferMs } from './judging/scene.ts'
import { findSubject, notFound, type Found } from './subjects.ts'
import { MAX_TOLD_TRANSFERS, WHY_FACTS, type FactsAnswer, type FactsQuestion } from './why-calls.ts'
import type { Gap, WhyQuestion } from './why-report.ts'
import type { WhyParts } from './why-parts.ts'

/** The slowest receivers that are asked, the sample of the others, and the members of the second round. */
const MAX_SLOWEST = 16
const MAX_SAMPLED = 32
const MAX_NAMED = 48
const CALL_OPTIONS = { timeoutMs: 10_000 }

type Answer = FactsAnswer | Exclude<Gap['reason'], 'no-record'>

/** The board's view of the cluster, and the call for measurements. */
export interface WhySources extends Pick<BoardSources, 'agent' | 'clock' | 'members' | 'index' | 'delivery'> {
  /** Never rejects. */
  ask(member: string, question: FactsQuestion): Promise<Answer>
}

export function sourcesOf(parts: WhyParts, signer?: Asker['signer']): WhySources {
  const { calls } = parts
  const shown = parts.deliveries.viewers.shown({ signer })
  return {
    ...agentSources(parts, signer),
    async ask(name, question) {
      if (!calls.isLive(name)) return 'silent'
      try {
        return await calls.call({ name }, WHY_FACTS, { ...question, ...shown }, CALL_OPTIONS)
      } catch {
        // The report names the member, and the doctor finds out why it does not answer.
        return 'silent'
      }
    },
  }
}

/** Errors: subject-not-found, member-unreachable. */
export async function gather(sources: WhySources, question: WhyQuestion): Promise<Evidence> {
  const found = await findSubject(sources, question)
  const { subject, delivery, image } = found
  const agents = sources.members().filter((member) => isLive(member) && member.swarmPort !== 0)
  const answers = new Map<string, Answer>()
  const askAll = async (names: readonly string[], asked: FactsQuestion): Promise<void> => {
    await Promise.all([...new Set(names)].map(async (name) => answers.set(name, await sources.ask(name, asked))))
  }
  const candidates = (delivery === undefined ? agents : slowestFirst(delivery)).map(({ name }) => name)
  const first = [subject.kind === 'member' ? subject.name : sources.agent.name, ...sampleOf(candidates)]
  await askAll(first, image === undefined ? { delivery: delivery!.id } : { image })
  const { contentIds, swarms, blobs } = slowestContent(answers, found)
  const witnesses = (): Witness[] =>
    witnessesOf(answers, (facts) => swarms.includes(facts.swarmId) || contentIds.has(facts.contentId), delivery)
  // A seed that read the source does not know the delivery, so it is asked again by the swarm.
  const known = witnesses()
  const named = namedBy(known).filter((name) => typeof answers.get(name) !== 'string' && !known.some((one) => one.name === name))
  await askAll(named.slice(0, MAX_NAMED), { swarms })
  const all = witnesses()
  const gaps = gapsOf(answers, all, new Set([...namedBy(all), ...expectedOf(delivery)]), delivery === undefined)
  if (delivery === undefined && all.length === 0 && gaps.length === 0) throw notFound(question)
  return {
    subject,
    delivery,
    witnesses: all,
    gaps,
    places: sources.members().map(({ name, address, tags }) => ({ name, address, zone: tags['zone'] ?? '' })),
    unasked: candidates.filter((name) => !answers.has(name)).length,
    blobs: image === undefined ? undefined : blobs,
    now: sources.clock.now(),
  }
}

/** The first names, and others at even distances. */
function sampleOf(names: readonly string[]): string[] {
  const step = Math.ceil((names.length - MAX_SLOWEST) / MAX_SAMPLED)
  return names.filter((_, at) => at < MAX_SLOWEST || (at - MAX_SLOWEST) % step === 0)
}

/** The ids of the content in question: all that members have named for a delivery, and those of the slowest blob for an image. */
function slowestContent(
  answers: ReadonlyMap<string, Answer>,
  { image }: Found,
): { contentIds: Set<string>; swarms: string[]; blobs: number } {
  const all = [...answers.values()].flatMap((answer) => (typeof answer === 'string' ? [] : answer.transfers))
  const ms = (facts: TransferFacts): number => transferMs(facts) + (facts.source?.openMs ?? 0)
  const [slowest] = all.toSorted((a, b) => ms(b) - ms(a))
  const meant = all.filter(
    ({ swarmId, contentId }) => image === undefined || swarmId === slowest?.swarmId || contentId === slowest?.contentId,
  )
  return {
    contentIds: new Set(meant.map(({ contentId }) => contentId)),
    swarms: [...new Set(meant.map(({ swarmId }) => swarmId))].slice(0, MAX_TOLD_TRANSFERS),
    blobs: new Set(all.map(({ contentId }) => contentId)).size,
  }
}

/** One transfer of each member. A content may have been transferred several times, so the time of the delivery decides. */
function witnessesOf(
  answers: ReadonlyMap<string, Answer>,
  isMeant: (facts: TransferFacts) => boolean,
  delivery: DeliveryInfo | undefined,
): Witness[] {
  const fit = ({ begunAt, activeMs, receivingMs }: TransferFacts): number =>
    // The overlap of the two times. It is negative by their distance, so a clock that is off still finds the nearest.
    delivery === undefined
      ? receivingMs
      : Math.min(begunAt + activeMs, delivery.endedAt ?? Infinity) - Math.max(begunAt, delivery.createdAt)
  return [...answers].flatMap(([name, answer]) => {
    if (typeof answer === 'string') return []
    const { transfers, ...place } = answer
    const [best] = transfers.filter(isMeant).toSorted((a, b) => fit(b) - fit(a))
    const receipt = delivery?.members.find((member) => member.name === name)?.receipt
    // The member had the content already: its measurements are those of an earlier delivery.
    const isEarlier = receipt?.status === 'done' && best !== undefined && best.receivingMs > receipt.durationMs && fit(best) < 0
    return best === undefined || isEarlier ? [] : [{ ...best, ...place, name }]
  })
}

/** The origins, and then the peers that fed the witnesses; those of the slowest witness come first. */
function namedBy(witnesses: readonly Witness[]): string[] {
  const feeding = witnesses
    .toSorted((a, b) => transferMs(b) - transferMs(a))
    .flatMap(({ links }) => links.filter(({ receivedBytes }) => receivedBytes > 0).map(({ peer }) => peer))
  return [...new Set([...witnesses.map(({ origin }) => origin), ...feeding])].filter((name) => name !== '')
}

/** The members that have received bytes, or may have. */
function expectedOf(delivery: DeliveryInfo | undefined): string[] {
  return delivery?.members.filter(({ receipt, haveBytes }) => (receipt?.receivedBytes ?? haveBytes) > 0).map(({ name }) => name) ?? []
}

/** With `mayAllHaveIt`, nobody knows which members took part, so each one that cannot answer is a gap. */
function gapsOf(
  answers: ReadonlyMap<string, Answer>,
  witnesses: readonly Witness[],
  expected: ReadonlySet<string>,
  mayAllHaveIt: boolean,
): Gap[] {
  return [...answers]
    .flatMap(([member, answer]): Gap[] => {
      if (typeof answer === 'string') return mayAllHaveIt || expected.has(member) ? [{ member, reason: answer }] : []
      return expected.has(member) && !witnesses.some(({ name }) => name === member) ? [{ member, reason: 'no-record' }] : []
    })
    .toSorted((a, b) => a.member.localeCompare(b.member))
}

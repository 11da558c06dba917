/** Connects a `ReachWatch` with the agent's gossip, its trust files and its seeds. */
import { X509Certificate } from 'node:crypto'
import { hostsOf, normalHost } from '../../credentials/certificates/certified-hosts.ts'
import { requestReach, type ReachAnswer } from '../../credentials/certificates/join-client.ts'
import { writeOutboundMark } from '../../credentials/certificates/outbound-mark.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { allSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { listAddresses } from '../../../system/network/interfaces.ts'
import { systemClock } from '../../../system/time/clock.ts'
import type { Member } from '../../cluster/membership/member.ts'
import type { AgentConfig } from '../config/options.ts'
import { changeOrdinaryMark, readOrdinaryMark } from './ordinary-mark.ts'
import { ReachWatch, type GossipView, type ReachWatchParts } from './reach-watch.ts'

const MAX_ASKED = 3

interface WatchedGossip {
  readonly self: Member
  readonly isRetired: boolean
  members(): readonly Member[]
}

export interface WatchedAgent extends Pick<ReachWatchParts, 'log'> {
  readonly config: Pick<AgentConfig, 'dataDirectory'>
  readonly gossip: WatchedGossip
  readonly closing: AbortSignal
  /** Stops the agent and starts it again. Undefined if the machine must not become an outbound member. */
  readonly restart: (() => void) | undefined
}

/** The watch runs until `closing` aborts. */
export function startReachWatch({ config: { dataDirectory }, gossip, log, closing, restart }: WatchedAgent): ReachWatch {
  const files = new TrustFiles(dataDirectory)
  const becomeOutbound = async (): Promise<void> => {
    closing.throwIfAborted()
    // The seed was reached directly, so the mark needs no proxy.
    await writeOutboundMark(dataDirectory, { proxy: '', noProxy: '' })
    restart?.()
  }
  const watch = new ReachWatch({
    view: () => viewOf(gossip),
    ask: () => askSeeds(files, closing),
    isCertified: async (address) => hostsOf(new X509Certificate(await files.read('node.pem'))).includes(normalHost(address)),
    readMark: () => readOrdinaryMark(dataDirectory),
    changeMark: (change) => changeOrdinaryMark(dataDirectory, change),
    becomeOutbound: restart && becomeOutbound,
    clock: systemClock,
    log,
  })
  void watch.run(closing)
  return watch
}

function viewOf(gossip: WatchedGossip): GossipView | undefined {
  const { name, address, gossipPort, swarmPort, isSeed, incarnation } = gossip.self
  if (isSeed || gossip.isRetired) return undefined
  const members = gossip.members()
  return {
    own: { name, address, gossipPort, swarmPort, interfaces: listAddresses().map((one) => one.address), file: 'its configuration file' },
    incarnation,
    memberCount: members.length,
    hasLiveSeed: members.some((member) => member.isSeed && member.status === 'alive'),
  }
}

/** Asks a few seeds at random. One address from the operator is always among them, since it may be the only one that leads to a seed. */
async function askSeeds(files: TrustFiles, signal: AbortSignal): Promise<ReachAnswer[]> {
  const [material, places] = await Promise.all([readMaterial(files.dataDirectory), allSeedPlaces(files)])
  const shuffled = places.toSorted(() => Math.random() - 0.5)
  const asked = [...new Set([...shuffled.filter(({ isGiven }) => isGiven).slice(0, 1), ...shuffled])].slice(0, MAX_ASKED)
  // Renewal logs why a seed does not answer or refuses this node.
  const answers = await Promise.allSettled(
    asked.map(({ host, swarmPort: port }) => requestReach({ host, port }, material!, { isNameOnly: false, signal })),
  )
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))
}

/** Lists the agents of all clusters on this machine's networks, for `polycast up`. It asks by DNS-SD and announces nothing. */
import { randomBytes } from 'node:crypto'
import { Random } from '../../../../core/lib/random.ts'
import { POLYCAST_SERVICE, readOutside, type Outside } from '../../../../core/multicast/discovery/membership-proof.ts'
import { awakeClock } from '../../../base/time/clock.ts'
import { ipText } from '../../../base/ip-bytes.ts'
import { pause } from '../../../base/waiting.ts'
import { listInterfaces } from '../../../base/network/interfaces.ts'
import { wantedLinks } from './discovery.ts'
import { NetworkLink } from './network-link.ts'

/** The browser asks at once and after a second. This leaves time for the answers to both. */
const SURVEY_MS = 2000

export interface SurveyedAgent extends Outside {
  readonly host: string
}

/** The agents that answer on the interfaces of `bind`. A network without multicast gives none. */
export async function surveyNetworks(bind: string, signal: AbortSignal): Promise<SurveyedAgent[]> {
  const random = new Random(randomBytes(16).toString('hex'))
  const agents = new Map<string, SurveyedAgent>()
  const links = [...wantedLinks(listInterfaces(), bind)].map(
    ([key, { via }]) =>
      new NetworkLink({
        interface: via,
        offer: { host: 'survey', addresses: [], services: [] },
        browses: [{ type: POLYCAST_SERVICE, isLegacy: false, isNeeded: () => true }],
        beacon: undefined,
        clock: performance,
        random: random.fork(key),
        isOurs: () => false,
        onMdns(output) {
          if (output.type !== 'found') return
          const { instance, addresses } = output.service
          const outside = readOutside(output.service)
          const address = addresses.find(({ length }) => length === (via.family === 4 ? 4 : 16))
          if (outside !== undefined && address !== undefined) agents.set(instance, { ...outside, host: ipText(address) })
        },
        onBeacon: () => undefined,
        // An interface on which no socket opens counts as a network without multicast.
        log: () => undefined,
      }),
  )
  if (links.length > 0) await pause(awakeClock, SURVEY_MS, signal)
  for (const link of links) link.close()
  return [...agents.values()]
}

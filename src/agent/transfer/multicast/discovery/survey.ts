/** Lists the agents of all clusters on this machine's networks, for `polycast up`. It asks by DNS-SD and announces nothing. */
import { randomBytes } from 'node:crypto'
import { Random } from '../../../../core/lib/random.ts'
import { POLYCAST_SERVICE, readOutside, type Outside } from '../../../../core/multicast/discovery/membership-proof.ts'
import { awakeClock } from '../../../../system/time/clock.ts'
import { ipText } from '../../../../system/network/ip-bytes.ts'
import { pause } from '../../../../system/waiting.ts'
import { listInterfaces, type NetworkInterface } from '../../../../system/network/interfaces.ts'
import { wantedLinks } from './discovery.ts'
import { NetworkLink } from './network-link.ts'

/** The browser asks at once and after a second. This leaves time for the answers to both. */
const SURVEY_MS = 2000

export interface SurveyedAgent extends Outside {
  readonly host: string
}

/**
 * The agents that answer on the interfaces of `bind`. A network without multicast gives none.
 * If the port of mDNS cannot be opened on an interface, `failures` has the reason under its name, and one-shot queries are sent there
 * (RFC 6762 §5.1). They are the second choice, because a firewall may drop their answers.
 */
export async function surveyNetworks(
  bind: string,
  signal: AbortSignal,
): Promise<{ agents: SurveyedAgent[]; failures: Map<string, string> }> {
  const random = new Random(randomBytes(16).toString('hex'))
  const agents = new Map<string, SurveyedAgent>()
  const failures = new Map<string, string>()
  const links: NetworkLink[] = []
  const browse = (key: string, via: NetworkInterface, isOneShot: boolean): NetworkLink =>
    new NetworkLink({
      interface: via,
      offer: { host: 'survey', addresses: [], services: [] },
      browses: [{ type: POLYCAST_SERVICE, isLegacy: isOneShot, isNeeded: () => true }],
      isOneShot,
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
      log(level, _message, fields) {
        if (level !== 'warn' || isOneShot) return
        failures.set(via.name, String(fields['reason']))
        links.push(browse(key, via, true))
      },
    })
  for (const [key, { via }] of wantedLinks(listInterfaces(), bind)) links.push(browse(key, via, false))
  if (links.length > 0) await pause(awakeClock, SURVEY_MS, signal)
  for (const link of links) link.close()
  return { agents: [...agents.values()], failures }
}

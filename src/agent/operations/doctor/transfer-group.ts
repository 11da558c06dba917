/**
 * Tries a group of the kind that transfers use. Beacons go to another range, which a switch or a firewall may treat differently.
 *
 * The doctor sends to such a group, and asks some members that hear its beacons to listen there.
 */
import { randomUUID } from 'node:crypto'
import { utf8Encode } from '../../../core/lib/bytes.ts'
import { someNames } from '../../../core/lib/quantities.ts'
import { pickGroup } from '../../../core/multicast/packets/group-addresses.ts'
import { isInSubnet, listInterfaces } from '../../../system/network/interfaces.ts'
import type { Finding, MulticastReport } from '../../cluster/gossip/examination/findings.ts'
import { isSessionGroup } from '../../transfer/multicast/session/groups.ts'
import { openGroupSocket } from '../../transfer/multicast/sockets/group-socket.ts'
import type { Question, Reply } from './consultation.ts'

type GroupTrial = NonNullable<Question['hear']>
type Ask = (question: Question, members: readonly string[]) => Promise<ReadonlyMap<string, Reply>>

const MAX_LISTENERS = 6
const SEND_EVERY_MS = 100
/** A switch takes a moment to learn of a new listener. */
const LISTEN_MS = 2500

/** Tries the best link on which members hear this node. Never rejects: a link that cannot be opened has a finding already. */
export async function tryTransferGroup(self: string, { links, port }: MulticastReport, ask: Ask): Promise<Finding[]> {
  const heardBy = ({ matrix }: (typeof links)[number]): string[] =>
    matrix.filter(({ of, multicastBytes }) => of === self && multicastBytes > 0).map(({ by }) => by)
  const link = links.find((one) => one.isSending && heardBy(one).length > 0)
  const via = listInterfaces().find(({ name, address }) => name === link?.interface && address === link.address)
  if (link === undefined || via === undefined) return []
  const group = pickGroup(randomUUID(), 'ssm', via.family, [])!
  const socket = await openGroupSocket({ interface: via, group, port, sendOnly: true, onPacket: () => undefined }).catch(() => undefined)
  if (socket === undefined) return []
  const timer = setInterval(() => socket.send(utf8Encode(group)), SEND_EVERY_MS)
  const asked = heardBy(link).slice(0, MAX_LISTENERS)
  const replies = await ask({ hear: { group, source: via.address, port } }, asked).catch(() => new Map<string, Reply>())
  clearInterval(timer)
  socket.close()
  const deaf = asked.filter((name) => replies.get(name)?.heard === false)
  if (deaf.length === 0) return []
  const range = via.family === 4 ? '232.0.0.0/8' : 'ff35::/96'
  return [
    {
      code: 'multicast-filtered',
      severity: 'warning',
      sentence: `On ${via.name}, the groups of transfers do not reach ${someNames(deaf)}: probably a switch or a firewall drops ${range}.`,
      evidence: [`they hear the beacons in ${link.group}, but nothing that this node sent to ${group}; ${asked.length} members were asked`],
      advice: `Let ${range} through, which needs ${via.family === 4 ? 'IGMPv3' : 'MLDv2'}. Deliveries to them go by the swarm meanwhile.`,
    },
  ]
}

/** Whether another member's trial arrives here. Undefined if that cannot be told, as behind a router, which the trial does not pass. */
export async function hearsTransferGroup({ group, source, port }: GroupTrial): Promise<boolean | undefined> {
  const [via, ...others] = listInterfaces().filter((one) => isInSubnet(source, one))
  if (via === undefined || others.some(({ name }) => name !== via.name) || !isSessionGroup(group)) return undefined
  const { promise: heard, resolve: settle } = Promise.withResolvers<boolean>()
  const socket = await openGroupSocket({ interface: via, group, source, port, onPacket: () => settle(true) }).catch(() => undefined)
  if (socket === undefined) return undefined
  const timer = setTimeout(() => settle(false), LISTEN_MS)
  return heard.finally(() => {
    clearTimeout(timer)
    socket.close()
  })
}

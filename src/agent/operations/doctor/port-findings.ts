/** Turns connection attempts to the ports for deliveries into findings. These are pure functions. */
import { formatAddress } from '../../../system/network/addresses.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { Finding } from '../../cluster/gossip/examination/findings.ts'
import type { PortTrial } from './report.ts'

/** One end of a connection: a member and its port for deliveries. */
export interface PortOwner {
  readonly name: string
  readonly address: string
  readonly port: number
}

/** The most members that a finding's evidence names. */
const MAX_NAMED = 8

/** The problems that block deliveries between this node and a member. */
export function portFindings(self: PortOwner, member: PortOwner, { to, from }: Omit<PortTrial, 'port'>): Finding[] {
  return [
    ...(to.result === 'answered' ? [] : [closed('deliveries-blocked-to', self, member, to)]),
    ...(isClosed(from) ? [closed('deliveries-blocked-from', member, self, from)] : []),
  ]
}

/** Whether several members failed to reach this node and none succeeded. The fault is then at this node's port. */
export function isClosedToAll(trials: readonly Pick<PortTrial, 'from'>[]): boolean {
  return trials.filter(({ from }) => isClosed(from)).length > 1 && !trials.some(({ from }) => from.result === 'answered')
}

/** The finding that no member reaches this node. `tried` holds the result of each member that was asked. */
export function closedToAll(self: PortOwner, tried: readonly { readonly name: string; readonly from: PortTrial['from'] }[]): Finding {
  const asked = tried.filter(({ from }) => isClosed(from))
  const more = asked.length > MAX_NAMED ? [`and ${asked.length - MAX_NAMED} more`] : []
  return {
    code: 'deliveries-blocked-from',
    severity: 'problem',
    sentence: `${self.name} answers none of the ${asked.length} members that were asked at TCP port ${self.port}, which deliveries go by: a firewall on ${self.name}?`,
    evidence: [...asked.slice(0, MAX_NAMED).map(({ name, from }) => `from ${name}: ${from.reason}`), ...more],
    advice: `Allow TCP port ${self.port} to ${formatAddress(self.address, self.port)} in the firewall of ${self.name} and in its security group.`,
  }
}

/** The finding that no seed can dial this node, as the agent's own watch has found. */
export function notReached({ code, message, advice }: PolycastError): Finding {
  return { code: code === 'behind-nat' ? code : 'inbound-blocked', severity: 'problem', sentence: message, evidence: [], advice }
}

/** The finding that a node's thread for transfers cannot start. It explains why its port does not answer. */
export function transfersDown(name: string, reason: string, advice = `Run polycast doctor on ${name}, or read its agent's log.`): Finding {
  return { code: 'transfers-down', severity: 'problem', sentence: `${name} can neither send nor receive. ${reason}`, evidence: [], advice }
}

/** The finding that one of a node's other transfer threads stays in a system call. */
export function threadBlocked(name: string, { message, advice }: PolycastError): Finding {
  const sentence = `A transfer thread of ${name} is blocked, and cannot be ended. ${message}`
  return { code: 'thread-blocked', severity: 'problem', sentence, evidence: [], advice }
}

function isClosed({ result }: PortTrial['from']): boolean {
  return result !== 'answered' && result !== 'unknown'
}

function closed(code: Finding['code'], by: PortOwner, at: PortOwner, { result, reason }: PortTrial['from']): Finding {
  const where = `TCP port ${at.port}, which deliveries go by`
  const address = formatAddress(at.address, at.port)
  const allow = `Allow TCP port ${at.port} from ${by.name} to ${at.name} (${address}) in the firewalls and security groups of both.`
  const evidence = [`connection from ${by.name} to ${address}: ${reason}`]
  const told = (sentence: string, advice: string): Finding => ({ code, severity: 'problem', sentence, evidence, advice })
  switch (result) {
    case 'refused':
      return told(
        `${at.name} refuses ${by.name} at ${where}: a firewall that rejects it, or nothing listens there.`,
        `${allow} If there is none, see whether the agent of ${at.name} listens at that port (ss -ltn).`,
      )
    case 'unreachable':
      // A rejection by firewalld looks like a missing route, but gossip gets through, so there is a route.
      return told(`${at.name} turns ${by.name} away at ${where}, and not for gossip: a firewall that rejects it?`, allow)
    case 'closed':
      // A connection is made with small packets, and the handshake is the first to need large ones.
      if (reason.startsWith('no answer'))
        return told(
          `${at.name} takes connections of ${by.name} at ${where}, but no handshake follows: large packets may be lost on the way.`,
          `Compare the MTU of both machines and of their switch ports. If they agree, see whether another program or a proxy answers at ${address}.`,
        )
      return told(
        `${at.name} takes connections of ${by.name} at ${where}, and does not speak as its agent.`,
        `See what answers at ${address}: another agent or program, or a proxy or firewall that takes connections itself.`,
      )
    default:
      return told(`${at.name} does not answer ${by.name} at ${where}: a firewall between?`, allow)
  }
}

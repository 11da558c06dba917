/**
 * Keeps from a limited token the names and figures that depend on the orders of others (docs/specs/14-access.md §8). The bytes that a
 * machine has fetched tell which chunks it had already, and so would confirm a guess at a secret.
 */
import { fail } from '../../../system/errors.ts'
import type { Receipt } from '../../deliveries/orders/delivery-info.ts'
import type { ApiCaller } from '../../security/access/api-access.ts'
import { isLimited } from '../../security/access/token-limits.ts'
import type { Route } from './route.ts'
import type { AgentInfo, AgentStatus, Readiness } from './schemas/schemas.ts'

/** The paths that show the transfers of all orders, count their bytes, or carry the cluster's messages. */
const CLOSED = /^\/(?:metrics$|live\/|v1\/(?:board|why|gets|image|mirror-requests|events|state|topics|streams))/

/** Errors: token-limited. */
export function checkOpenTo({ signer }: ApiCaller, { path }: Pick<Route, 'path'>): void {
  if (signer === undefined || !isLimited(signer.identity) || !CLOSED.test(path)) return
  const hint = 'Use a token without limits. A seed makes one that only reads: polycast token create --role read'
  throw fail('token-limited', {
    name: signer.identity.name,
    limit: 'has limits, and may see neither the transfers of a machine nor messages',
    hint,
  })
}

/** The status as a caller may see it. A limited token gets neither the ids of deliveries nor the path of a file. */
export function statusFor({ signer }: ApiCaller, status: AgentStatus): AgentStatus {
  if (signer === undefined || !isLimited(signer.identity)) return status
  const { switching: _, ...rest } = status
  return { ...rest, readiness: withoutDetails(status.readiness) }
}

/** A token for topics and streams needs only the agent's name, version and addresses. */
export function agentFor({ role }: ApiCaller, agent: AgentInfo): AgentInfo {
  if (role !== 'live') return agent
  const { cache: _cache, outbound: _outbound, linkProblem: _linkProblem, ...rest } = agent
  return { ...rest, tags: {}, dataDirectory: '', destRoots: [] }
}

/** Keeps only the code of a failure, because its message may name a file whose disk hangs. */
export function withoutDetails(readiness: Readiness): Readiness {
  return readiness.reason === undefined ? readiness : { ...readiness, reason: readiness.reason.split(':')[0]! }
}

/** A replacer for `JSON.stringify`. A member has nothing until it has everything, and all bytes count as received. */
export function withoutSizes(key: string, value: unknown): unknown {
  if (key === 'sentBytes') return 0
  if (key === 'yielding') return undefined
  if (key === 'receipt') return plainReceipt(value as Receipt | undefined)
  if (key !== 'members' || !Array.isArray(value)) return value
  return (value as { haveBytes?: number; receipt?: Receipt }[]).map((member) =>
    member.haveBytes === undefined || member.receipt?.status === 'done' ? member : { ...member, haveBytes: 0 },
  )
}

function plainReceipt(receipt: Receipt | undefined): Receipt | undefined {
  if (receipt === undefined) return undefined
  const { wireBytes: _wire, multicastBytes: _multicast, difference: _difference, noDifference: _reason, ...rest } = receipt
  return { ...rest, receivedBytes: receipt.status === 'done' ? receipt.totalBytes : 0, reusedBytes: 0 }
}

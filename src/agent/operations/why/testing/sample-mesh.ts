/** Evidence for tests: `h0` has sent 16 MB to `h1` to `h8` in a mesh. The queues are like those of the testbed. */
import type { Evidence } from '../judging/evidence.ts'
import { recorded } from './recording.ts'

const BYTES = 16e6
const HOSTS = [0, 1, 2, 3, 4, 5, 6, 7, 8]
const PACKET_BYTES = 1448
/** The part of a delivery's time before its transfer, ms. */
const START_MS = 200

/** Hosts are given by their numbers, and times in ms. */
export interface MeshShape {
  /** The time of a member's transfer. */
  readonly ms: (host: number) => number
  /** The weight of a sender among all that fed a member. */
  readonly weight: (from: number, to: number) => number
  /** The time during which a connection had bytes under way. */
  readonly busyMs: (from: number, to: number) => number
  /** The wait in the queues of one host, and in those between two hosts. */
  readonly queueMs: (host: number) => number
  readonly betweenMs?: (from: number, to: number) => number
}

export function sampleMesh({ ms, weight, busyMs, queueMs, betweenMs }: MeshShape): Evidence {
  const members = HOSTS.slice(1)
  const lastMs = Math.max(...members.map(ms))
  const sent = (from: number, to: number): [string, number, number, number, number, number, number] => {
    const bytes = (BYTES * weight(from, to)) / HOSTS.reduce((sum, host) => sum + (host === to ? 0 : weight(host, to)), 0)
    const rttMs = queueMs(from) + queueMs(to) + (betweenMs?.(from, to) ?? 0)
    return [`h${to}`, bytes, busyMs(from, to), busyMs(from, to), Math.ceil(bytes / PACKET_BYTES), 0, rttMs]
  }
  const rows = HOSTS.map((host): [string, Parameters<typeof recorded>[0][string]] => {
    const ownMs = host === 0 ? 0 : ms(host)
    const links = members.filter((to) => to !== host).map((to) => sent(host, to))
    return [`h${host}`, [[ownMs + START_MS, lastMs, ownMs, 0, 500, 100], links]]
  })
  const evidence = recorded(Object.fromEntries(rows))
  return { ...evidence, delivery: { ...evidence.delivery!, totalBytes: BYTES, endedAt: lastMs + START_MS } }
}

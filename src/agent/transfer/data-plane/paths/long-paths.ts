/**
 * The long paths that this node sends on, and the call by which two nodes open parallel connections (docs/specs/25-links.md §3).
 *
 * The end that has dialled a link also dials its parallel connections, in the same way. So they pass the same NAT, firewall or proxy.
 */
import { randomBytes } from 'node:crypto'
import { isOutboundAddress } from '../../../../core/lib/outbound-address.ts'
import { MAX_CONNECTIONS } from '../../../../core/paths/connection-count.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import { FAILED_MS, isToken, TOKEN_BYTES } from '../lanes/lane-bundle.ts'
import type { Link } from '../links/link.ts'
import { SWARM_CALL_TIMEOUTS_MS, type Unchecked } from '../links/swarm-calls.ts'
import { ignoresLoss, sendingState } from '../meters/tcp-totals.ts'
import type { NodeParts } from '../node-parts.ts'
import { pacePackets } from './kernel-pacing.ts'
import { LongPath, type PathHost } from './long-path.ts'
import type { ReadState } from './path-meter.ts'

interface LongPathsHost extends Pick<NodeParts, 'calls' | 'now' | 'address' | 'log'> {
  /** Whether a peer is this node's neighbour in any swarm. */
  readonly isNeighbour: (peer: string) => boolean
}

interface Kernel {
  readonly sendingState: typeof sendingState
  readonly ignoresLoss: typeof ignoresLoss
  readonly pacePackets: typeof pacePackets
}

/** Connections that both ends have agreed on. */
interface Opening {
  readonly link: Link
  /** Set at the sending end. */
  readonly path: LongPath | undefined
  missing: number
  readonly onDone: () => void
}

/**
 * A path counts as long from this round trip on.
 * Below it TCP recovers from a loss quickly, and a queue cannot be told from the jitter of hosts.
 */
const LONG_MS = 10
const SAMPLE_MS = 100
/** The most parallel connections of a node, in both directions. Each takes a descriptor and a buffer. */
const MAX_NODE_CONNECTIONS = 256

export class LongPaths implements PathHost {
  readonly read: ReadState
  readonly now: () => number
  readonly #host: LongPathsHost
  readonly #kernel: Kernel
  readonly #paths: Map<Link, LongPath> = new Map()
  /** Links that are short, or that the kernel tells nothing about. */
  readonly #unmeasured: WeakSet<Link> = new WeakSet()
  readonly #failedPeers: Set<string> = new Set()
  /** The agreed connections that are still being opened, by token. */
  readonly #openings: Map<string, Opening> = new Map()
  /** The connections that are open or agreed on. */
  #count = 0
  #timer: NodeJS.Timeout | undefined

  constructor(host: LongPathsHost, kernel: Kernel = { sendingState, ignoresLoss, pacePackets }) {
    this.#host = host
    this.#kernel = kernel
    this.read = ({ fd }) => kernel.sendingState(fd)
    this.now = host.now
  }

  /** Call before a link sends. If the link's path is long, this returns the path, and samples it until the link is idle. */
  watch(link: Link): LongPath | undefined {
    return this.#unmeasured.has(link) ? undefined : (this.#paths.get(link) ?? this.#begin(link))
  }

  /** The connection on which a link's next run travels. Without `maySpread` that is the link's own. */
  carrier(link: Link, maySpread: boolean): Link {
    const path = this.watch(link)
    return path !== undefined && maySpread ? path.next() : link
  }

  async open(path: LongPath, wanted: number): Promise<void> {
    const { link } = path
    const count = Math.min(wanted, MAX_NODE_CONNECTIONS - this.#count)
    // Two outbound members that are far apart meet at a seed, which would have to splice each connection.
    const isSpliced = [link.remote!.address, this.#host.address()].every(isOutboundAddress)
    if (count === 0 || isSpliced || this.#failedPeers.has(link.name) || this.#kernel.ignoresLoss(link.fd)) return
    const token = randomBytes(TOKEN_BYTES).toString('hex')
    const done = this.#expect(token, link, count, path)
    // The other end may have left the swarm.
    const isAccepted = await this.#host.calls.ask(link, 'swarm.parallel', { token, count }).catch(() => false)
    if (isAccepted === true) this.#dial(token, link, count)
    else this.#openings.get(token)?.onDone()
    await done
  }

  /** Answers a sender's request for more connections. */
  serve({ token, count }: Unchecked<'swarm.parallel'>, link: Link): boolean {
    if (!isToken(token) || this.#openings.has(token) || typeof count !== 'number' || !Number.isInteger(count) || count < 1) return false
    const agreed = [...this.#openings.values()].reduce((sum, one) => sum + (one.link === link ? one.missing : 0), link.parallel.size)
    // A link may have no more connections than would remain free afterwards, so that later senders get some too.
    const mostConnections = Math.min(2 * MAX_CONNECTIONS, MAX_NODE_CONNECTIONS - this.#count - count)
    if (agreed + count > mostConnections || !this.#host.isNeighbour(link.name)) return false
    void this.#expect(token, link, count, undefined)
    this.#dial(token, link, count)
    return true
  }

  /** Takes a connection whose hello has a token. Returns false unless that member has agreed on it. */
  adopt(connection: Link, token: string): boolean {
    const opening = this.#openings.get(token)
    if (opening === undefined || opening.missing === 0 || opening.link.isClosed || opening.link.name !== connection.name) return false
    const { link, path } = opening
    connection.join(link, (hasLostRuns, reason) => {
      this.#count--
      path?.closed(connection, hasLostRuns, reason)
    })
    if (path !== undefined) this.#kernel.pacePackets(connection.fd)
    path?.add(connection)
    if (--opening.missing === 0) opening.onDone()
    return true
  }

  /**
   * When a parallel connection breaks with runs under way, neither end knows which of them arrived. So the link ends, and both start over.
   */
  async broken(link: Link, reason: string): Promise<void> {
    const peer = link.name
    // If the peer is gone, its link ends too, and the connections are not to blame.
    await link.answers()
    if (link.isClosed) return
    this.#failedPeers.add(peer)
    setTimeout(() => this.#failedPeers.delete(peer), FAILED_MS).unref()
    this.#host.log('warn', `a parallel connection to ${peer} broke, so one connection is used: ${reason}`, {
      logCode: 'lanes-failed',
      peer,
      reason,
    })
    link.close(`a parallel connection broke: ${reason}`)
  }

  #begin(link: Link): LongPath | undefined {
    if ((this.read(link)?.minRttMs ?? 0) < LONG_MS) return void this.#unmeasured.add(link)
    this.#kernel.pacePackets(link.fd)
    const path = new LongPath(this, link)
    this.#paths.set(link, path)
    this.#timer ??= setInterval(() => this.tick(), SAMPLE_MS).unref()
    return path
  }

  /** Samples all paths. A timer calls it while there are any. */
  tick(): void {
    // One share stays free for the next lossy path, and for the connections that this node receives on.
    const shares = 1 + [...this.#paths.values()].filter(({ isLossy }) => isLossy).length
    for (const [link, path] of this.#paths) {
      path.tick(Math.ceil(MAX_NODE_CONNECTIONS / shares))
      if (link.isClosed || path.isIdle) this.#paths.delete(link)
    }
    if (this.#paths.size > 0) return
    clearInterval(this.#timer)
    this.#timer = undefined
  }

  /** Resolves when the connections of a token have come, or will not come any more. */
  async #expect(token: string, link: Link, count: number, path: LongPath | undefined): Promise<void> {
    this.#count += count
    const done = new Promise<void>((onDone) => this.#openings.set(token, { link, path, missing: count, onDone }))
    await within(systemClock, SWARM_CALL_TIMEOUTS_MS['swarm.parallel'], done)
    this.#count -= this.#openings.get(token)!.missing
    this.#openings.delete(token)
  }

  #dial(token: string, { dialParallel }: Link, count: number): void {
    if (dialParallel === undefined) return
    // The link goes on with the connections that can be made.
    void Promise.allSettled(Array.from({ length: count }, () => dialParallel(token))).then(() => this.#openings.get(token)?.onDone())
  }
}

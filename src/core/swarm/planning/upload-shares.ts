/**
 * Compares the nodes of a mesh by the bytes that they have sent lately, going by their announcements. A node that sends little may only be
 * idle, so it is weak only if requests wait for its uplink.
 */

/** The figures are updated this often, ms. */
const UPDATE_MS = 150
/** Sent bytes fade within `MEMORY_MS`, or within the time in which a peer gains `MEMORY_RUNS` if that is longer. */
const MEMORY_MS = 1000
const MEMORY_RUNS = 32
/** A busy node is weak below this share of the best one's bytes. It recovers with twice that, or when it has not been busy for long. */
const WEAK_SHARE = 0.2
const RECOVERY_MS = 4000
/** This many runs are added to the bytes of a node and to those of the average, so that the first few do not decide. */
const NODE_SLACK_RUNS = 2
const AVERAGE_SLACK_RUNS = 16

export interface Uploader {
  /** Its totals as it has announced them. */
  haveBytes: number
  sentBytes: number | undefined
  /** The bytes that it has sent lately. */
  recentBytes: number
  /** When it last said that requests wait for its uplink, ms. */
  busyAt: number
}

export class UploadShares {
  readonly origin: Uploader = this.begin(0)
  readonly #runBytes: number
  #updatedAt = -Infinity
  /** The bytes that all peers have gained lately, the part since the last update, and the average. */
  #gainedBytes = 0
  #newBytes = 0
  #averageBytes = Infinity

  constructor(runBytes: number) {
    this.#runBytes = runBytes
  }

  begin(haveBytes: number): Uploader {
    return { haveBytes, sentBytes: undefined, recentBytes: 0, busyAt: -Infinity }
  }

  note(node: Uploader, haveBytes: number, sentBytes: number | undefined, isBusy: boolean, now: number): void {
    const gainedBytes = Math.max(0, haveBytes - node.haveBytes)
    this.#newBytes += gainedBytes
    // A node that comes back announces all that it has ever sent.
    const before = node.sentBytes ?? Math.max(0, (sentBytes ?? 0) - gainedBytes)
    node.recentBytes += Math.max(0, (sentBytes ?? before) - before)
    node.haveBytes = haveBytes
    node.sentBytes = sentBytes ?? node.sentBytes
    if (isBusy) node.busyAt = now
  }

  /** Lets the figures fade, if that is due. Returns whether it was. */
  update(nodes: ReadonlyMap<string, Uploader>, now: number): boolean {
    if (now - this.#updatedAt < UPDATE_MS || nodes.size === 0) return false
    const kept = Math.exp(-Math.min((now - this.#updatedAt) / MEMORY_MS, this.#newBytes / nodes.size / (MEMORY_RUNS * this.#runBytes)))
    this.#updatedAt = now
    this.#gainedBytes = kept * (this.#gainedBytes + this.#newBytes)
    this.#newBytes = 0
    for (const node of nodes.values()) node.recentBytes *= kept
    this.origin.recentBytes *= kept
    this.#averageBytes = this.#gainedBytes / nodes.size + AVERAGE_SLACK_RUNS * this.#runBytes
    return true
  }

  /** A node's bytes, as a multiple of an average peer's gain. */
  shareOf({ recentBytes }: Uploader): number {
    return recentBytes / this.#averageBytes
  }

  /** Returns a function that tells whether a node is weak beside these. */
  weakAmong(nodes: readonly Uploader[], now: number): (node: Uploader, wasWeak: boolean) => boolean {
    const slackBytes = NODE_SLACK_RUNS * this.#runBytes
    const bestBytes = nodes.reduce((most, { recentBytes }) => Math.max(most, recentBytes), 0) + slackBytes
    return ({ recentBytes, busyAt }, wasWeak) =>
      now - busyAt <= (wasWeak ? RECOVERY_MS : 2 * UPDATE_MS) && recentBytes + slackBytes < (wasWeak ? 2 : 1) * WEAK_SHARE * bestBytes
  }
}

/**
 * Sends bytes from memory to other nodes as contents. Events use this for payloads that are too long for gossip (large-events.ts). The
 * sender shares a payload, the event's receivers fetch it, and each returns a receipt by a call.
 *
 * Payloads are not pinned, so the store evicts them like any other content.
 */
import { randomBytes } from 'node:crypto'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import type { DataPlane } from '../../transfer/data-plane/data-plane.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import type { Acquired, ContentFetcher } from '../contents/content-fetcher.ts'
import { isLive } from '../../cluster/calls/member-calls.ts'
import type { Node } from '../../cluster/node/node.ts'
import { nothing } from '../../cluster/calls/call-fields.ts'
import type { ContentPublisher } from '../contents/content-publisher.ts'
import type { Backoff } from '../../../core/lib/backoff.ts'
import { AGAIN, retry } from '../../../system/retry.ts'
import { nodeCall, type NodeCall } from '../../cluster/calls/node-call.ts'

/** All that a node needs in order to fetch a payload. */
interface Reference {
  readonly contentId: string
  readonly bytes: number
  /** The node that shared it, and its swarm addresses. */
  readonly node: string
  readonly trackers: readonly string[]
  readonly pass?: string
}

interface PayloadReceipt {
  readonly report: string
  readonly isHere: boolean
}

/** `payload.receipt`: tells the node that shared a payload whether the caller has it now, or never will. */
const PAYLOAD_RECEIPT: NodeCall<PayloadReceipt, unknown> = nodeCall(
  'payload.receipt',
  z.object({ report: z.string().max(64), isHere: z.boolean() }),
  nothing,
)

const MAX_RECEIPT_TRIES = 4
const RECEIPT_RETRY: Backoff = { firstMs: 500, maxMs: 2_000 }
/** The name under which such a content is listed. */
const NAME = 'event payload'

interface Parts extends Pick<Node, 'calls' | 'clock' | 'log' | 'closing'> {
  readonly dataPlane: Pick<DataPlane, 'read'>
  readonly publisher: ContentPublisher
  readonly fetcher: ContentFetcher
  readonly callTimeoutMs: number
}

/** Shares and fetches the payloads of a node. */
export class Payloads {
  readonly #parts: Parts
  readonly #directory: string
  #listener: (from: string, receipt: PayloadReceipt) => void = () => undefined

  /** `directory` must hold nothing else, because `open` removes it. */
  constructor(parts: Parts, directory: string) {
    this.#parts = parts
    this.#directory = directory
    parts.calls.handle(PAYLOAD_RECEIPT, (receipt, from) => {
      this.#listener(from.name, receipt)
      return Promise.resolve({})
    })
  }

  /** Removes the leftovers of a crash. Errors: data-dir-unusable. */
  async open(): Promise<void> {
    await this.#write((directory) => rm(directory, { recursive: true, force: true }))
  }

  /** Makes a payload a content that others can fetch. Errors: data-dir-unusable, no-space, quota-exceeded. */
  async share(payload: Uint8Array): Promise<Reference> {
    const { calls, publisher } = this.#parts
    const path = join(this.#directory, randomBytes(8).toString('hex'))
    try {
      await this.#write(async (directory) => {
        await mkdir(directory, { recursive: true, mode: 0o700 })
        await writeFile(path, payload, { mode: 0o600, flag: 'wx' })
      })
      const publication = await publisher.passing(path, NAME)
      const { contentId, totalBytes } = await publication.sealed
      const { trackers, pass } = publisher.ticket({ swarmId: contentId, name: NAME })
      return { contentId, bytes: totalBytes, node: calls.selfName, trackers, pass }
    } finally {
      await rm(path, { force: true })
    }
  }

  /**
   * Fetches a payload from the node that shared it, or from any node that has it.
   * Errors: transfer-stalled, content-not-found, content-damaged, no-space, quota-exceeded, cancelled.
   */
  async fetch(reference: Reference, signal: AbortSignal): Promise<Uint8Array> {
    const { contentId, bytes } = reference
    const tooLong = new AbortController()
    const acquired = await this.#acquire(reference, {
      isFresh: false,
      signal: AbortSignal.any([signal, tooLong.signal]),
      onProgress: ({ totalBytes = 0 }) => {
        if (totalBytes > bytes) tooLong.abort()
      },
    }).catch((error: unknown) => {
      throw tooLong.signal.aborted ? otherThanSaid(contentId) : error
    })
    const { id, totalBytes } = acquired.info
    if (totalBytes !== bytes) throw otherThanSaid(contentId)
    return await this.#parts.dataPlane.read(id, 0, bytes)
  }

  /** Sends a receipt to the node that shared a payload, unless that node is gone. Never rejects. */
  async acknowledge(node: string, receipt: PayloadReceipt): Promise<void> {
    const { calls, clock, closing, log, callTimeoutMs: timeoutMs } = this.#parts
    await retry(clock, RECEIPT_RETRY, closing, (tries) =>
      calls.call({ name: node }, PAYLOAD_RECEIPT, receipt, { timeoutMs, signal: closing }).catch((error: unknown) => {
        if (tries < MAX_RECEIPT_TRIES && calls.isLive(node)) return AGAIN
        return log.debug(
          { member: node, reason: asPolycastError(error).message },
          'the sender of an event was not told that its payload is here',
        )
      }),
    )
  }

  /** Calls back with the receipts for this node's payloads. */
  onReceipt(listener: (from: string, receipt: PayloadReceipt) => void): void {
    this.#listener = listener
  }

  /** Fetches from the sharing node while it lives, and otherwise by the content's id. */
  async #acquire(
    { contentId, bytes, node, trackers, pass }: Reference,
    options: Parameters<ContentFetcher['opened']>[1],
  ): Promise<Acquired> {
    const { fetcher, calls } = this.#parts
    const member = calls.member(node)
    if (node === calls.selfName || (member !== undefined && !isLive(member))) return fetcher.acquire({ kind: 'id', id: contentId }, options)
    const opened = {
      ticket: { swarmId: contentId, trackers: [...trackers], name: NAME, pass },
      known: { contentId, totalBytes: bytes },
      provider: { name: node, address: trackers[0] ?? '' },
      publication: undefined,
    }
    return fetcher.opened(opened, options, true)
  }

  /** Runs an operation on the directory, and converts its errors. */
  async #write(act: (directory: string) => Promise<void>): Promise<void> {
    try {
      await act(this.#directory)
    } catch (error) {
      throw fromErrno(error, { doing: 'data-dir', path: this.#directory })
    }
  }
}

function otherThanSaid(id: string): Error {
  return fail('content-damaged', { id, reason: 'its size differs from the size that its sender announced' })
}

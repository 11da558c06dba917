/** A cluster of nodes with blobs for the tests of this folder. It runs on the fake data plane of fake-cluster.ts and a manual clock. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Clock } from '../../../../system/time/clock.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { pass, until } from '../../../../system/testing/test-time.ts'
import { BlobRegister } from '../blobs/blob-register.ts'
import type { ArrivingBlob, BlobOrder } from '../blobs/blob-supply.ts'
import { Blobs, type BlobsParts } from '../blobs/blobs.ts'
import { Calls } from '../../../cluster/calls/member-calls.ts'
import type { ServiceLog } from '../../../cluster/calls/member-calls.ts'
import { FakeCluster } from './fake-cluster.ts'
import { idOf, type FakeSource } from './fake-content.ts'
import type { FakeNode } from './fake-node.ts'
import type { KnownContents, KnownRecord } from '../known-contents.ts'
import { ContentLocator } from '../content-locator.ts'
import { ContentPublisher } from '../content-publisher.ts'
import { rendezvousOrder } from '../../../cluster/membership/rendezvous.ts'
import { SteadyTime } from '../../../../system/time/steady-time.ts'
import { DifferenceThreads } from '../../../transfer/differences/difference-threads.ts'
import { Listings } from '../listings.ts'
import { Transfers } from '../transfers.ts'
import { UrlResolver } from '../urls/url-resolver.ts'

type BedOptions = Pick<BlobsParts, 'isSecured'> & Partial<Pick<BlobsParts, 'layers'>>

interface BedNode {
  readonly node: FakeNode
  readonly blobs: Blobs
  readonly close: () => Promise<void>
}

/** A registry's URL of a blob. */
export const BLOB_URL = 'http://127.0.0.1:9/v2/app/blobs/x'

/** Nodes that know each other, cleaned up at the end of the test. */
export class BlobBed {
  readonly cluster: FakeCluster
  readonly clock: ManualClock = new ManualClock(1_700_000_000_000)
  readonly logged: string[] = []
  /** Nodes that start from now on know the other members once this promise resolves. */
  joined: Promise<void> = Promise.resolve()
  readonly #directory: string
  readonly #options: BedOptions
  readonly #nodes = new Map<string, BedNode>()
  readonly #crashed: BedNode[] = []
  /** Each node's ledger, kept across its restarts. */
  readonly #known = new Map<string, Map<string, string>>()

  private constructor(directory: string, options: BedOptions) {
    this.#directory = directory
    this.#options = options
    this.cluster = new FakeCluster(directory)
    this.cluster.hasPasses = options.isSecured
  }

  static async open(
    t: { after: (clean: () => Promise<void>) => void },
    names: readonly string[],
    options: BedOptions = { isSecured: false },
  ): Promise<BlobBed> {
    const bed = new BlobBed(await mkdtemp(join(tmpdir(), 'polycast-blobs-')), options)
    t.after(async () => {
      bed.cluster.end()
      await Promise.all([...bed.#nodes.values(), ...bed.#crashed].map(({ close }) => close()))
      await rm(bed.#directory, { recursive: true, force: true })
    })
    await Promise.all(names.map((name) => bed.start(name)))
    return bed
  }

  /** Starts a node. One that crashed gets its old data back. A name that begins with "seed" makes a seed. */
  async start(name: string): Promise<void> {
    const isSeed = name.startsWith('seed')
    const node = await this.cluster.start(name, isSeed ? { role: 'seed' } : {})
    if (isSeed && this.#options.isSecured) this.cluster.seedRoles.add(name)
    const log = this.#logOf(name)
    const clock: Clock = {
      now: () => this.clock.now(),
      schedule: (delayMs, callback) =>
        this.clock.schedule(delayMs, () => {
          if (node.isAlive) callback()
        }),
    }
    const closing = new AbortController()
    setMaxListeners(0, closing.signal)
    const time = new SteadyTime(clock, { boot: 'the same', now: () => this.clock.now() })
    const calls = new Calls(node, node.membership, () => this.clock.now())
    const known = this.#knownOf(name)
    const transfers = new Transfers(node)
    const unused = (): never => assert.fail('these tests have no S3')
    const listings = new Listings({ dataPlane: node, known, http: {}, closing: closing.signal, log, s3: unused })
    const publisher = new ContentPublisher({ dataPlane: node, calls, known, clock, time, log, listings })
    const urlResolver = new UrlResolver({ publisher, listings, known, calls, clock, time, log, mustProve: false })
    // These tests have no deliveries, so no content is restricted to a selector.
    const mayHave = this.#options.isSecured ? (): 'open' => 'open' : undefined
    const locator = new ContentLocator({
      known,
      calls,
      clock,
      time,
      log,
      publisher,
      listings,
      urlResolver,
      transfers,
      closing: closing.signal,
      mayHave,
      isSecured: this.#options.isSecured,
    })
    const register = await BlobRegister.open(join(node.disk.directory, 'blobs'), log)
    const joined = this.joined
    const parts = {
      dataPlane: node,
      calls,
      clock,
      log,
      known,
      register,
      publisher,
      locator,
      transfers,
      joined,
      defaultPriority: () => node.defaultPriority,
      layers: new DifferenceThreads({ directory: join(node.disk.directory, 'scratch'), keepFreeBytes: 0 }),
      ...this.#options,
      closing: closing.signal,
    }
    const blobs = new Blobs(parts)
    const close = async (): Promise<void> => {
      closing.abort()
      calls.close()
      await blobs.close()
    }
    this.#nodes.set(name, { node, blobs, close })
    calls.answer()
    this.cluster.announce(node)
  }

  /** Like kill -9: written data stays. Other nodes notice by their connections, and with `isSeen` also by the membership. */
  crash(name: string, isSeen: boolean = false): void {
    const crashed = this.#nodes.get(name)
    assert.ok(crashed, `no node ${name}`)
    this.cluster.crash(crashed.node)
    this.#nodes.delete(name)
    this.#crashed.push(crashed)
    if (isSeen) this.cluster.setStatus(name, 'dead')
  }

  /** Restarts a node after its records are written. */
  async restart(name: string): Promise<void> {
    this.crash(name)
    await this.#crashed.pop()!.close()
    await this.start(name)
  }

  of(name: string): Blobs {
    const blobs = this.#nodes.get(name)?.blobs
    assert.ok(blobs, `no node ${name} with blobs`)
    return blobs
  }

  node(name: string): FakeNode {
    const found = this.#nodes.get(name)
    assert.ok(found, `no node ${name}`)
    return found.node
  }

  get names(): string[] {
    return [...this.#nodes.keys()]
  }

  /** The nodes in the order in which they are the coordinators of a digest. */
  coordinators(digest: string): string[] {
    return rendezvousOrder(
      this.names.map((name) => ({ name })),
      digest,
    ).map(({ name }) => name)
  }

  /** A blob at the registry. */
  blob(bytes: Buffer, gate?: Promise<void>): { source: FakeSource; order: BlobOrder & { source: NonNullable<BlobOrder['source']> } } {
    const digest = digestOf(bytes)
    const url = `${BLOB_URL}/${digest}`
    return { source: this.cluster.source(url, bytes, gate), order: { digest, size: bytes.length, source: { url, headers: {} } } }
  }

  /** Makes a node verify a short blob at once, as the real data plane does, and store it only when `stored` resolves. */
  storeLate(name: string, bytes: Buffer, stored: Promise<void>): void {
    const node = this.node(name)
    const publish = node.publish.bind(node)
    node.publish = async (input, options) => {
      if ('url' in input) input.onVerified?.({ contentId: idOf(bytes), bytes })
      await stored
      return publish(input, options)
    }
  }

  /** Lets time pass until the promise settles. The clock stands still while the real disk works, so a slow disk causes no timeout. */
  async during<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    promise.then(settle, settle)
    for (let step = 0; !isSettled; step++) {
      assert.ok(step < 100_000, 'it never settles')
      await until(() => !process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq')))
      await pass(this.clock, 20)
    }
    return promise
  }

  #logOf(name: string): ServiceLog {
    const keep = (fields: object, message: string): void => {
      this.logged.push(`${name}: ${message} ${JSON.stringify(fields)}`)
    }
    return { debug: keep, info: keep, warn: keep, error: keep }
  }

  #knownOf(name: string): KnownContents {
    const digests = this.#known.get(name) ?? new Map<string, string>()
    this.#known.set(name, digests)
    return {
      nameOf: () => undefined,
      contentOfPath: () => undefined,
      knownPath: () => undefined,
      rightsOf: () => undefined,
      contentOfDigest: (digest) => digests.get(digest),
      record: (record: KnownRecord) => {
        if (record.t === 'digest') digests.set(record.digest, record.contentId)
        return Promise.resolve()
      },
    }
  }
}

export function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

/** Reads a blob from an offset to its end. */
export async function readAll(blob: ArrivingBlob, from: number = 0): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  for await (const piece of blob.read(from, blob.totalBytes ?? Infinity, new AbortController().signal)) pieces.push(Uint8Array.from(piece))
  return Buffer.concat(pieces)
}

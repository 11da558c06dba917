/** Wires together all parts of the agent that handle images. It is loaded when the first engine, member or user asks for an image. */
import { join } from 'node:path'
import { isLoopback } from '../../../system/network/addresses.ts'
import type { OrderGuard } from '../../security/access/order-guard.ts'
import { MIN_BLOB_BYTES } from '../../deliveries/contents/blobs/differences/blob-differences.ts'
import type { BlobOrder, BlobSupply, RebuildOutcome } from '../../deliveries/contents/blobs/blob-supply.ts'
import type { AgentConfig } from '../../operations/config/options.ts'
import { allowAllButMetadata } from '../../transfer/sources/address-filter.ts'
import { trustedAuthorities } from '../../transfer/sources/authorities.ts'
import { registryHeadTimeoutMs } from '../../transfer/sources/http-source.ts'
import { SharedConnections } from '../../transfer/sources/shared-connections.ts'
import { awakeClock } from '../../../system/time/clock.ts'
import { sourceSettings } from '../../operations/config/worker-settings.ts'
import { BlobOrders } from './resolving/blob-orders.ts'
import { ImageAccess } from './resolving/image-access.ts'
import { OwnCredentials } from './resolving/own-credentials.ts'
import { MirrorCallers } from './mirror/mirror-callers.ts'
import { ImageChanges } from './keeping/image-changes.ts'
import { StoredImages } from './keeping/stored-images.ts'
import { ImagePacking, type PackingParts } from './sending/image-packing.ts'
import { SentReception } from './sending/sent-reception.ts'
import { ImageBook } from './metadata/image-book.ts'
import { ImageViews } from './metadata/image-views.ts'
import type { SharedQueries } from './resolving/shared-queries.ts'
import { Mirror, type MirrorObserver } from './mirror/mirror.ts'
import { PullNotes } from './metadata/pull-notes.ts'
import { registryHost } from './reference.ts'
import { Registries } from './registry/routed-registries.ts'
import { SeedRelay } from './registry/seed-relay.ts'
import { RelayService } from './resolving/relay-service.ts'
import { isNamed, type SettingsSource } from './settings/build-route.ts'
import { Routes } from './settings/route-choice.ts'
import { RegistryQueries } from './registry/registry-queries.ts'
import { ImagePulls } from './preheat/image-pulls.ts'
import { PullCoordination } from './preheat/pull-coordination.ts'
import { endedWith, PullReception } from './preheat/pull-reception.ts'
import { IMAGES_LEAVE, IMAGES_STANDING } from './preheat/preheat-messages.ts'
import type { ImageKind } from '../../deliveries/orders/image-kind.ts'
import type { Deliveries } from '../../deliveries/orders/deliveries.ts'
import type { Node } from '../../cluster/node/node.ts'

/** The events that feed the metrics. */
export interface ImagesObserver extends MirrorObserver {
  /** A registry answered with this status, or `none`. */
  askedRegistry(code: string): void
  rebuilt(outcome: RebuildOutcome): void
}

export interface ImagesOptions extends Pick<Node, 'dataPlane' | 'calls' | 'clock' | 'log'> {
  /** Checks and signs orders in a secured cluster. */
  readonly guard?: OrderGuard
  readonly config: AgentConfig
  /** The settings of the option registries-file, as they were last loaded. */
  readonly operator: () => SettingsSource | undefined
  /** The internal hosts that a seed reads for any member. */
  readonly memberSources: () => string
  /** Brings blobs to this node. */
  readonly supply: BlobSupply
  readonly publisher: PackingParts['publisher']
  readonly deliveries: Deliveries
  readonly observer: ImagesObserver
  /** The addresses at which the mirror listens. */
  readonly ownHosts: readonly string[]
  readonly isLoopback: boolean
}

export class Images {
  readonly mirror: Mirror
  readonly views: ImageViews
  readonly pulls: ImagePulls
  readonly changes: ImageChanges
  readonly coordination: PullCoordination
  readonly reception: PullReception
  /** Pulls and sends as the deliveries need them. */
  readonly kind: ImageKind
  readonly shared: SharedQueries
  readonly relaying: RelayService
  readonly #book: ImageBook
  readonly #connections = new SharedConnections(awakeClock)
  readonly #registry: Registries

  private constructor(options: ImagesOptions, book: ImageBook) {
    const { config, calls, clock, observer, guard } = options
    const onRebuild = (outcome: RebuildOutcome): void => observer.rebuilt(outcome)
    const olderBuilds = ({ digest, size = Infinity, preload }: BlobOrder): string[] =>
      size < MIN_BLOB_BYTES ? [] : book.known.olderBuilds(digest, preload?.owner)
    const supply: BlobSupply = {
      open: (order, signal) => options.supply.open({ older: olderBuilds(order), onRebuild, ...order }, signal),
      held: (digest) => options.supply.held(digest),
      put: (blob, signal) => options.supply.put(blob, signal),
    }
    const settings = sourceSettings(config)
    const source = { ...settings, headTimeoutMs: registryHeadTimeoutMs(settings) }
    this.#book = book
    // The table of options has validated this value.
    const defaultHost = registryHost(config.mirrorRegistry)!
    const isSecured = guard !== undefined
    const routes = new Routes({
      operator: options.operator,
      directory: config.engineSettings,
      insecure: config.mirrorInsecure,
      named: [defaultHost, ...config.mirrorOpen],
      nodeName: calls.selfName,
      isOneMachine: isLoopback(calls.self.address),
      clock,
    })
    const relay = new SeedRelay(calls, isSecured)
    const registry = new Registries({
      ...source,
      allowAddress: allowAllButMetadata,
      trust: (tls) => trustedAuthorities({ given: [], tls, caFile: config.caFile, environment: process.env }),
      routes,
      relay,
      clock,
      onAnswer: (code) => observer.askedRegistry(code),
    })
    this.#registry = registry
    const given = { ...options, supply, source, book, registry, routes, relay, defaultHost, isSecured }
    const isOpen = (host: string): boolean => isNamed(host, config.mirrorOpen)
    const queries = new RegistryQueries(registry)
    const own = new OwnCredentials({ ...given, queries, isOpen })
    const access = new ImageAccess({ ...given, queries, own, staleMs: config.staleTagsMs, isOpen })
    this.shared = access.shared
    const parts = {
      ...given,
      access,
      own,
      isOpen,
      stored: new StoredImages(given),
      pulls: new PullNotes(book, clock),
      orders: new BlobOrders({ ...given, access, connections: this.#connections }),
    }
    const coordination = (this.coordination = new PullCoordination(parts))
    const reception = (this.reception = new PullReception(parts))
    this.pulls = new ImagePulls({ ...parts, coordination })
    const packing = new ImagePacking(parts, join(config.dataDirectory, 'images', 'archives'))
    this.kind = {
      offer: (to, offer, how) => coordination.offer(to, offer, how),
      cancel: (to, params, how) => calls.call(to, IMAGES_LEAVE, params, how),
      receipt: (to, { id, attempt, receipt }, how) => calls.call(to, IMAGES_STANDING, { id, attempt, standing: endedWith(receipt) }, how),
      fetch: (pull) => reception.fetch(pull),
      sends: {
        pack: (archive, signal) => packing.pack(archive, signal),
        keep: (contentId, signal) => packing.keep(contentId, signal),
        fetch: (order) => SentReception.fetch(parts, order),
      },
    }
    this.changes = new ImageChanges(parts)
    this.views = new ImageViews({ ...parts, known: book.known })
    this.relaying = new RelayService(parts)
    this.mirror = new Mirror({ ...parts, callers: new MirrorCallers(config.engineSettings, clock) })
  }

  static async open(options: ImagesOptions): Promise<Images> {
    return new Images(options, await ImageBook.open(join(options.config.dataDirectory, 'images', 'known'), options.log))
  }

  async close(): Promise<void> {
    this.coordination.close()
    this.reception.close()
    this.relaying.close()
    this.shared.close()
    this.#registry.close()
    this.#connections.close()
    await this.#book.close()
  }
}

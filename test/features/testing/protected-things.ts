/**
 * The table of actors and of things to protect. Every route of the API and every call between members leads to exactly one thing.
 * `../rights.test.ts` has each actor try all things that are not its job. docs/reference/threats.md says the same for operators.
 */

const ACTORS = {
  stranger: 'a machine of another cluster, with no token of this one',
  localUser: 'another user of a machine, without a token',
  member: 'a full member that no order names: its operator, or a thief with its certificate',
  limitedMember: 'the same for a limited member',
  liveToken: 'a token for other topics and streams',
  limitedToken: 'a token that may deliver to one other destination',
  readToken: 'a token of the role read',
  deliverToken: 'a token of the role deliver, without limits',
  admin: 'a token of the role admin',
} as const

export type Actor = keyof typeof ACTORS

/** The secrets that `planted-cluster.ts` plants. */
export type Secret = 'order' | 'bytes' | 'message' | 'gossipKey' | 'credentials'

interface Thing {
  readonly thing: string
  readonly jobOf: readonly Actor[]
  readonly secret?: Secret
  /** Members reach these routes at their own agent, where they concern only that machine. The others are refused as for any route. */
  readonly isOwnAtMembers?: true
  readonly routes?: readonly string[]
  readonly calls?: readonly string[]
}

const MEMBERS = ['member', 'limitedMember'] as const
const READERS = ['readToken', 'deliverToken', 'admin'] as const
const words = (text: string): string[] => text.trim().split(/\s+/)
const lines = (text: string): string[] => text.trim().split(/\s*[,\n]\s*/)

export const THINGS: readonly Thing[] = [
  {
    thing: 'whether the agent is well, and the files of the dashboard',
    jobOf: Object.keys(ACTORS) as Actor[],
    routes: lines('GET /healthz, GET /readyz, GET /, GET /dashboard/{file}'),
  },
  {
    thing: "the agent's name and version",
    jobOf: [...MEMBERS, 'liveToken', 'limitedToken', ...READERS],
    routes: ['GET /v1/agent'],
  },
  {
    thing: 'the list of members, with their tags and health',
    jobOf: [...MEMBERS, 'limitedToken', ...READERS],
    routes: lines(`
      GET /v1/members, GET /v1/members/{name}/verdict, GET /v1/inventory, GET /v1/revocations, GET /v1/tags, GET /v1/rtt
      GET /v1/status, GET /v1/rates, GET /v1/openapi.json`),
  },
  {
    thing: "a member's own links, transfers and reports",
    jobOf: MEMBERS,
    calls: words(`
      link.ping link.forward link.dial-back node.time site.share content.rates inventory.report inventory.retire inventory.tags trust.used
      swarm.head swarm.accuse swarm.probe swarm.pace swarm.queue swarm.priority swarm.group-pace swarm.lanes swarm.lanes-end swarm.parallel
      swarm.share swarm.close payload.receipt trust.signs`),
  },
  {
    thing: 'the services that full members give each other: clocks, addresses, figures, and public answers of registries and indexes',
    jobOf: ['member'],
    calls: words(`
      link.leg node.api orders.time orders.policy delivery.lock delivery.unlock trust.try-reach trust.groups seed.status board.registry
      images.ask images.tell cache.tell cache.last cache.body`),
  },
  {
    thing: "the registries and indexes that a seed's settings open to members",
    jobOf: ['member'],
    calls: words('images.relay images.fetch cache.ask cache.read cache.more cache.fetch'),
  },
  {
    thing: 'the orders of others: their sources, destinations, receipts and the output of hooks',
    jobOf: READERS,
    secret: 'order',
    routes: lines(`
      GET /v1/deliveries, GET /v1/deliveries/{id}, GET /v1/deliveries/{id}/events, GET /v1/deliveries/{id}/apis, GET /v1/releases
      GET /v1/why, GET /v1/board, GET /v1/names, GET /v1/names/{name}, GET /v1/image-pulls, GET /v1/image-pulls/{id}`),
    calls: words(`
      deliveries.index deliveries.show delivery.drives delivery.ask delivery.wait delivery.confirm release.in-use content.yielding
      board.swarm why.facts records.read records.compare records.sums`),
  },
  {
    thing: "the lists and figures of a machine's contents, downloads and images",
    jobOf: READERS,
    isOwnAtMembers: true,
    routes: lines(`
      GET /v1/contents, GET /v1/contents/{id}, GET /v1/gets, GET /v1/gets/{id}, GET /v1/images, GET /v1/images/{ref}
      GET /v1/mirror-requests, GET /metrics`),
  },
  {
    thing: 'new deliveries to other machines',
    jobOf: ['deliverToken', 'admin'],
    routes: lines('POST /v1/deliveries, POST /v1/deliveries/{id}/undo'),
    calls: words('delivery.offer delivery.place delivery.roll delivery.guard images.bring'),
  },
  {
    thing: 'uploads for any destination',
    jobOf: ['deliverToken', 'admin'],
    isOwnAtMembers: true,
    routes: ['POST /v1/uploads'],
  },
  {
    thing: "the caller's own uploads and keys for S3",
    jobOf: [...MEMBERS, 'limitedToken', 'deliverToken', 'admin'],
    routes: lines(`
      PUT /v1/uploads/{id}/manifest, GET /v1/uploads/{id}, PUT /v1/uploads/{id}/chunks, POST /v1/uploads/{id}/finish
      DELETE /v1/uploads/{id}, POST /v1/path-facts, PUT /v1/s3-keys/{id}`),
  },
  {
    thing: 'the course and the receipts of the deliveries of others',
    jobOf: ['admin'],
    routes: lines('DELETE /v1/deliveries/{id}, POST /v1/deliveries/{id}/pause, POST /v1/deliveries/{id}/resume'),
    calls: words(`
      delivery.command delivery.cancel delivery.notice delivery.receipt delivery.progress delivery.output delivery.ready content.limit
      images.standing images.leave records.write records.copy`),
  },
  {
    thing: 'the bytes of files and images that were sent to others',
    jobOf: ['admin'],
    secret: 'bytes',
    routes: lines('GET /v1/contents/{id}/data, POST /v1/gets'),
    calls: words('content.open content.sealed content.difference content.part blob.ask blob.begin blob.standing blob.difference'),
  },
  {
    thing: 'the credentials of sources and of the cache',
    jobOf: [],
    secret: 'credentials',
    calls: ['s3.sign'],
  },
  {
    thing: "the cluster's names, pinned copies and images",
    jobOf: ['admin'],
    routes: lines(`
      PUT /v1/names/{name}, DELETE /v1/names/{name}, PUT /v1/contents/{id}/copies, DELETE /v1/contents/{id}/copies, GET /v1/catalog
      POST /v1/catalog, POST /v1/image-changes, POST /v1/image-pulls, DELETE /v1/image-pulls/{id}`),
    calls: words('content.pin content.unpin images.change'),
  },
  {
    thing: "a machine's store, tags, rates, state, diagnosis and membership",
    jobOf: ['admin'],
    isOwnAtMembers: true,
    routes: lines(`
      DELETE /v1/gets/{id}, DELETE /v1/contents/{id}, PUT /v1/contents/{id}/pin, DELETE /v1/contents/{id}/pin
      POST /v1/contents/{id}/verify, POST /v1/gc, PUT /v1/tags, PUT /v1/rates, PUT /v1/state/{name}, DELETE /v1/state/{name}
      POST /v1/contents/{id}/offer, POST /v1/contents/{id}/offer/end, POST /v1/doctor, GET /v1/support, POST /v1/join, POST /v1/leave`),
  },
  {
    thing: 'the handlers of other machines',
    jobOf: ['admin'],
    routes: lines('POST /v1/events, POST /v1/queries'),
  },
  {
    thing: 'the events and the state of the cluster',
    jobOf: [...MEMBERS, ...READERS],
    routes: lines('GET /v1/events, GET /v1/state, GET /v1/state/{name}'),
  },
  {
    thing: 'the topics and streams that no token or option has opened, to read',
    jobOf: ['member', ...READERS],
    secret: 'message',
    routes: lines('GET /v1/topics, GET /v1/topics/{topic}, GET /v1/streams, GET /live/{file}'),
    calls: words('chain.read chain.values chain.segments chain.figures chain.key trust.key topic.fate topic.removals'),
  },
  {
    thing: 'the same topics and streams, to write',
    jobOf: ['member', 'admin'],
    routes: lines(`
      POST /v1/topics/{topic}, DELETE /v1/topics/{topic}, DELETE /v1/retained/{topic}, PUT /v1/subscriptions/{name}
      DELETE /v1/subscriptions/{name}, PUT /v1/streams/{name}, POST /v1/streams/{name}`),
    calls: words('chain.push chain.keep chain.clear topic.bookmark'),
  },
  {
    thing: 'the gossip key',
    jobOf: ['member', 'admin'],
    secret: 'gossipKey',
    routes: ['GET /v1/keys'],
  },
  {
    thing: 'who is a member or a seed, and with which rights',
    jobOf: ['admin'],
    routes: lines(`
      POST /v1/members/{name}/forget, PUT /v1/members/{name}/tags, POST /v1/keys, POST /v1/tokens, GET /v1/tokens, DELETE /v1/tokens/{id}
      POST /v1/revocations, POST /v1/authorities, PUT /v1/seeds/{name}, DELETE /v1/seeds/{name}`),
    calls: words('trust.tell trust.news trust.admit seed.appoint seed.copy seed.resign seed.order seed.steer'),
  },
]

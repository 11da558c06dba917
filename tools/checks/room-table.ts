/**
 * The rooms of the source tree, from the ground up, and the rooms that each may import. A room may only name rooms that stand before it, so
 * there is no circle. rooms.ts holds every import against this table, and `npm run docs` writes it into src/README.md.
 */

export interface Room {
  /** Folder, relative to the root. Its sub-folders belong to it, unless they have a row of their own. */
  readonly folder: string
  readonly about: string
  /** Folders and single files that it may import, beside itself. */
  readonly mayImport: readonly string[]
  /** Folders that it may import only types from. */
  readonly mayImportTypesOf?: readonly string[]
  /** Its files use no package and no module of Node; its tests may. */
  readonly isPure?: true
  /** Packages that a pure room may use all the same, because they only compute. */
  readonly packages?: readonly string[]
}

/** Every room of the agent may import these, without naming them. */
export const AGENT_GROUND: readonly string[] = [
  'src/core',
  'src/system',
  'src/outputs',
  'src/agent/schemas',
  'src/agent/monitoring',
  'src/agent/credentials',
]

/** The folders of `src/agent` from the ground up, each with the names of its rooms. A folder imports only folders before it. */
export const WINGS: Readonly<Record<string, { readonly about: string; readonly rooms: string }>> = {
  schemas: { about: 'helpers for declaring shapes with zod', rooms: '' },
  monitoring: { about: 'the log and the metrics', rooms: '' },
  credentials: { about: 'certificates, keys and rights', rooms: '' },
  transfer: { about: 'reads, stores and moves bytes', rooms: 'sources store differences multicast data-plane' },
  cluster: {
    about: 'who the members are, and how they talk to each other',
    rooms: 'membership gossip serf-rpc calls records node inventory etcd',
  },
  security: { about: 'tokens, signed orders, and joining a secured cluster', rooms: 'access trust' },
  deliveries: {
    about: 'brings contents to members: fetching, orders, receipts, releases, the catalog and the HTTP cache',
    rooms: 'contents releases upgrades orders catalog cache',
  },
  images: { about: 'container images', rooms: 'archives distribution' },
  live: { about: 'topics and streams', rooms: 'chains topics streams loading' },
  operations: {
    about: 'configuring, starting, observing and backing up an agent',
    rooms: 'config doctor board why startup migrations backup setup support',
  },
  api: { about: 'the HTTP API', rooms: 'http' },
}

/** A room that imports a room of a later folder. */
export interface OrderException {
  readonly from: string
  readonly to: string
  readonly reason: string
}

/** The only imports that may go against the order of `WINGS`. */
export const ORDER_EXCEPTIONS: readonly OrderException[] = [
  {
    from: 'src/agent/images/distribution',
    to: 'src/agent/operations/config',
    reason: 'the mirror reads its settings from the whole configuration',
  },
  { from: 'src/agent/operations/setup', to: 'src/agent/api/http', reason: '`polycast up` is a client of the API, and imports its types' },
  {
    from: 'src/agent/operations/support',
    to: 'src/agent/api/http',
    reason: '`polycast support` is a client of the API, and imports its types',
  },
]

export const ROOMS: readonly Room[] = [
  { folder: 'src/core/lib', about: 'bytes, bitfields, seeded random, timers, assert', mayImport: [], isPure: true },
  {
    folder: 'src/core/wire',
    about: 'bounded reading and writing of bytes; faults in bytes as values',
    mayImport: ['src/core/lib'],
    isPure: true,
  },
  {
    folder: 'src/core/content',
    about: 'the FastCDC chunker; manifests, sealed or growing with signed segments; the tree of a directory',
    mayImport: ['src/core/lib', 'src/core/wire'],
    isPure: true,
  },
  {
    folder: 'src/core/swarm',
    about: 'frames and `links/`; the peer machine, with its strategies in `trees/` and `mesh/`; the tracker, in `planning/` and `judging/`',
    mayImport: ['src/core/lib', 'src/core/wire', 'src/core/content'],
    isPure: true,
  },
  {
    folder: 'src/core/paths',
    about: 'tells random loss from congestion, and decides how many connections a long path gets',
    mayImport: ['src/core/lib'],
    isPure: true,
  },
  {
    folder: 'src/core/gossip',
    about:
      '`codec/`: the wire format of memberlist and Serf; `swim/`: membership (SWIM with Lifeguard); `serf/`: tags, events, queries ' +
      "and keys; `state/`: each node's keys, known to all; `broadcast/`: the trees that carry events; `outbound/`: members that do not gossip. `gossip-machine.ts` joins them",
    packages: ['re2js', 'ipaddr.js', '@exodus/bytes/crc.js'],
    mayImport: ['src/core/lib', 'src/core/wire', 'src/core/content'],
    isPure: true,
  },
  {
    folder: 'src/core/multicast',
    about:
      'reliable sessions: `packets/`, `sender/`, `receiver/`, `rate/`, `fec/` (parity) and `payload/` (chunks in blocks). ' +
      "`choice/`: swarm or multicast, by measured rates; `discovery/`: mDNS and beacons; `reach/`: the nodes that multicast reaches; `events/`: an event's datagram",
    mayImport: ['src/core/lib', 'src/core/wire', 'src/core/content'],
    isPure: true,
  },
  {
    folder: 'src/core/differences',
    about:
      'takes gzip, zip and any other bytes apart, and puts them together bit for bit; the difference between two versions (`kernel/`: AssemblyScript)',
    mayImport: ['src/core/lib', 'src/core/wire'],
    isPure: true,
  },
  {
    folder: 'src/core/sharing',
    about: 'paces transfers beside other traffic, by the counters of the interface and by delay (docs/specs/24-sharing.md)',
    mayImport: ['src/core/lib'],
    isPure: true,
  },
  {
    folder: 'src/core/live',
    about: 'the formats of topics and streams: batches, records, positions, names; cuts MPEG-TS at key frames',
    mayImport: ['src/core/lib', 'src/core/wire'],
    isPure: true,
  },
  {
    folder: 'src/core/delivery',
    about:
      'the protocol of deliveries: `coordinator/` runs an order, `receiver/` carries it out, `leadership/` handles failover, and `destination/` plans an undo',
    mayImport: ['src/core/lib'],
    isPure: true,
  },
  {
    folder: 'src/sim',
    about: 'a virtual network, disk, processor and clock; scenarios of swarms, gossip and multicast with their checks (src/sim/README.md)',
    mayImport: ['src/core'],
  },
  {
    folder: 'src/system',
    about:
      'general code: the table of errors, waiting and scripts; `time/`, `threads/`, `memory/`; `files/`, `mounts/` and `tar/`; `network/`: addresses, interfaces and dialling; `sockets/`: system calls that Node lacks; `serving/`: parts of HTTP servers; `native/`: addons and the C library',
    mayImport: ['src/core'],
  },
  {
    folder: 'src/outputs',
    about: 'writes a content to a path: replaced, kept and removed files, rights, mounts, links (docs/operating/deliveries.md)',
    mayImport: ['src/core', 'src/system'],
  },
  {
    folder: 'src/engines',
    about:
      '`polycast image setup` and `check`: tells containerd, docker, podman, CRI-O and k3s of the mirror, and can undo that. `images/` loads images into an engine, and saves them from one',
    mayImport: ['src/core', 'src/system', 'src/outputs'],
  },
  {
    folder: 'src/agent/schemas',
    about: 'the types of schemas, schemas that load zod late, and the fields that the API shares',
    mayImport: ['src/core/lib'],
  },
  {
    folder: 'src/agent/monitoring',
    about: 'the log with the table of its codes, and the table of metrics',
    mayImport: ['src/core', 'src/system'],
  },
  {
    folder: 'src/agent/credentials',
    about:
      "`certificates/`: a secured cluster's authority, its revocations and the protocol of joining (docs/specs/15-trust.md); `keys/`: gossip keys and other secrets; `rights/`: who may make which call",
    mayImport: ['src/core', 'src/system', 'src/outputs'],
  },
  agentRoom(
    'sources',
    'reads files, http(s), FTP (`ftp/`), S3 (`s3/`) and hubs (`hub/`), large ones side by side (`ranges/`), through proxies too (`proxies/`); `kinds/` has a row for each scheme',
  ),
  agentRoom(
    'store',
    "contents on disk: journal, side files, chunk index, quota; bytes that are in the machine's own files (`content-location.ts`)",
    'sources',
  ),
  agentRoom(
    'differences',
    'makes and applies differences between layers and between files, in threads of their own, while their bytes still arrive',
    'store',
  ),
  agentRoom(
    'multicast',
    '`sockets/`: many datagrams per system call; `session/`: the thread that drives sessions; `discovery/` and `reach/` run in ' +
      "gossip's thread",
  ),
  agentRoom(
    'data-plane',
    'the thread that moves bytes. `rest/`: starts and ends it, and holds its port; `links/`: sockets and calls; `paths/`: parallel connections on lossy paths; `outbound/`: the ways to members that only dial; `sessions/`: drive the swarm; `publishing/`: ingest; `uploads/`: both ends of an upload; `lanes/`: threads for large contents and for many small files; `compression/`, `multicast/`, `live/`, `rates/`, `sharing/`, `meters/`, `buffers/`',
    'sources store differences multicast',
  ),
  agentRoom('membership', 'members, tags and selectors'),
  agentRoom(
    'gossip',
    'the thread that drives the gossip machine. `joining/`; `events/`: outcomes and large payloads; `handlers/`: scripts; ' +
      "`examination/`: the doctor's probes; `node/`: the library `polycast/gossip/node`",
    'membership multicast',
  ),
  agentRoom('serf-rpc', "Serf's RPC protocol, for Serf's tools (docs/programming.md#working-with-serf)", 'gossip'),
  agentRoom(
    'calls',
    'calls to members by name, and the fields that many calls share; `compat/`: fallbacks for agents without a protocol number',
    'membership data-plane',
  ),
  agentRoom(
    'records',
    'small facts with copies on three replicas, and their repair (docs/specs/17-records.md)',
    'membership data-plane calls',
  ),
  agentRoom(
    'node',
    'the parts that all services of a node share: calls, records, time, log and the closing signal',
    'membership data-plane calls records',
  ),
  agentRoom(
    'inventory',
    'the machines that are expected, however long they have been off (docs/specs/26-upgrades.md §5)',
    'membership calls records node',
  ),
  agentRoom(
    'etcd',
    'decisions that all nodes see in one order, where the option `catalog` names an etcd (docs/operating/sources.md#the-catalog)',
  ),
  agentRoom('access', 'tokens of the HTTP API, signed orders and their limits (docs/specs/14-access.md)', 'membership data-plane'),
  agentRoom(
    'trust',
    'keeps a node in a secured cluster: joining, renewing, tokens, revoking (docs/specs/15-trust.md)',
    'membership gossip data-plane calls records access',
  ),
  agentRoom(
    'contents',
    'brings a content to this node: from its source, from members, or rebuilt from an older build',
    'membership sources store differences data-plane calls records node',
  ),
  agentRoom(
    'releases',
    "a receiver's side of releases: folders, the link `current`, hooks, undo (docs/specs/18-releases.md)",
    'store calls',
  ),
  agentRoom('upgrades', "a member's side of its own upgrade: new executables and their trial (docs/specs/26-upgrades.md)", 'store calls'),
  agentRoom(
    'orders',
    '`sending/`, `receiving/` and `getting/`; `ledger/`: their record on this disk; `failover/`: replicas of orders, and their leadership; ' +
      '`rolling/`: steps and windows; `uploading/`: contents from clients without an agent; `destinations/`: histories of releases, and undo',
    'membership sources data-plane calls records node inventory etcd access contents releases upgrades src/agent/transfer/store/disk/data-files.ts',
  ),
  agentRoom(
    'catalog',
    'moved names, pinned copies, export and import (docs/operating/sources.md#the-catalog)',
    'calls records node etcd contents orders',
  ),
  agentRoom(
    'cache',
    'the HTTP cache for models and packages: passes indexes on, and brings large files as blobs; `outages/`: last answers; `seeds/`: asking through a seed (docs/specs/20-cache.md)',
    'membership sources data-plane calls node contents',
  ),
  agentRoom(
    'config',
    'the table of options; flags, validation and the reference page come from it',
    'membership sources multicast gossip data-plane etcd contents cache releases',
  ),
  agentRoom(
    'archives',
    'reads the archives and layouts that engines and build tools write, and writes archives that engines load',
    'src/agent/images/distribution/oci-manifest.ts',
  ),
  agentRoom(
    'distribution',
    "the mirror for container engines: registries' answers, rights, preheating (`preheat/`), images without a registry (`sending/`) (docs/specs/12-images.md)",
    'membership sources store data-plane calls node access contents orders config archives src/engines',
  ),
  agentRoom(
    'chains',
    "the one mechanism under topics and streams: own chains, copies, readers' places (docs/specs/16-chains.md)",
    'membership store gossip data-plane calls',
  ),
  agentRoom('topics', 'subscriptions, and the rules for slow subscribers', 'gossip calls chains'),
  agentRoom('streams', 'sources, viewers and playlists of live streams', 'chains'),
  agentRoom('loading', 'loads chains, topics and streams at their first use', 'chains topics streams'),
  agentRoom(
    'doctor',
    "`polycast doctor`: gossip's findings, whether the ports answer from both sides, certificates, clocks and disks, the rates of links",
    'membership gossip store multicast data-plane calls',
  ),
  agentRoom(
    'board',
    "the dashboard's data as one document; it reads the cluster only while somebody looks (docs/operating/troubleshooting.md#the-dashboard)",
    'membership data-plane calls node inventory contents orders distribution chains topics streams',
  ),
  agentRoom(
    'why',
    '`polycast why`: gathers the measurements of members; `judging/`: pure functions that name the cause (docs/operating/troubleshooting.md#a-delivery-was-slow)',
    'data-plane calls doctor contents orders distribution board',
  ),
  agentRoom(
    'startup',
    "the steps of a start: the data directory's owner, own tags, files with secrets, the service manager, an upgraded program",
    'membership store upgrades orders config',
  ),
  agentRoom('migrations', 'the numbered steps that bring the data directory of an earlier release up to date', 'orders'),
  agentRoom(
    'backup',
    '`polycast backup` and `restore`, which work on a data directory without its agent (docs/operating/cluster.md#back-up)',
    'store data-plane records orders catalog trust chains startup migrations',
  ),
  agentRoom(
    'http',
    'the HTTP API and its OpenAPI document; the read-only address for players and browsers',
    'membership sources store multicast gossip data-plane calls inventory doctor access contents releases orders ' +
      'catalog config trust distribution chains topics streams loading board why',
  ),
  agentRoom(
    'setup',
    '`polycast up`: finds a cluster, secures the machine, starts its agent as a service or in the background, and has a seed try its ports. The running agent repeats that trial',
    'membership gossip sources store multicast doctor access upgrades config trust http startup',
  ),
  agentRoom(
    'support',
    '`polycast support`: collects logs, configuration and reports, and frees them of secrets (docs/operating/troubleshooting.md#ask-for-help)',
    'store orders config http setup startup',
  ),
  {
    folder: 'src/agent',
    about: '`agent.ts` puts one node together from the parts that the files beside it make, and `agent-process.ts` runs it as a process',
    mayImport: [...AGENT_GROUND, 'src/agent'],
  },
  {
    folder: 'src/ssh/shared',
    about: 'the parts of `--ssh` that run on both machines: a remote shell, calls and channels, and the temporary agent with its folders',
    mayImport: ['src/core', 'src/system', 'src/outputs', 'src/agent'],
  },
  {
    folder: 'src/ssh/host',
    about: "runs on a host that has the program: its process, which answers the operator's calls; `install/`: its side of `up --ssh`",
    mayImport: ['src/core', 'src/system', 'src/outputs', 'src/agent', 'src/ssh/shared'],
  },
  {
    folder: 'src/ssh/operator',
    about:
      "runs on the operator's machine (docs/specs/23-ssh.md). `sending/`: chooses each host's way; `direct/`: delivers through a host's shell; `program/`: brings Polycast to a host; `cluster/`: the temporary cluster of the relayed way; `install/`: `polycast up --ssh`",
    mayImport: ['src/core', 'src/system', 'src/outputs', 'src/agent', 'src/ssh/shared'],
    mayImportTypesOf: ['src/ssh/host'],
  },
  {
    folder: 'src/dashboard/model',
    about: 'the board as text, for the page and for `polycast top`',
    mayImport: ['src/core/lib'],
    mayImportTypesOf: ['src/agent'],
    isPure: true,
  },
  {
    folder: 'src/dashboard',
    about: 'the page, in Preact, built by Vite',
    mayImport: ['src/core/lib', 'src/dashboard/model'],
    mayImportTypesOf: ['src/system', 'src/agent'],
  },
  {
    folder: 'src/cli',
    about:
      '`polycast`, which talks to an agent over the HTTP API: a folder for each group of `--help`; `client/`, `arguments/`, `ssh/` and `terminal/` are shared; `launcher/` runs the bundle; `topics/` is the library `polycast/topics`',
    mayImport: [
      'src/core/lib',
      'src/core/live',
      'src/system',
      'src/outputs',
      'src/engines',
      'src/sim',
      'src/ssh',
      'src/agent/credentials/certificates/join-line.ts',
      'src/agent/credentials/certificates/token-flags.ts',
      'src/dashboard/model',
    ],
    mayImportTypesOf: ['src/agent'],
  },
]

/** `uses` names the rooms of the agent that it may import, with spaces between them. */
function agentRoom(name: string, about: string, uses = ''): Room {
  const others = uses.split(' ').flatMap((other) => (other === '' ? [] : other.includes('/') ? other : folderOf(other)))
  const folder = folderOf(name)
  return { folder, about, mayImport: [...AGENT_GROUND.filter((ground) => ground !== folder), ...others] }
}

function folderOf(room: string): string {
  const wing = Object.keys(WINGS).find((name) => WINGS[name]!.rooms.split(' ').includes(room))
  return wing === undefined ? `src/agent/${room}` : `src/agent/${wing}/${room}`
}

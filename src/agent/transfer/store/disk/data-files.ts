/**
 * The table of a data directory's files. Backup, restore and docs/reference/data-directory.md are made from it, and so is
 * the rule that keeps deliveries out. A test with real agents fails if one of them leaves a file that has no row.
 */

export interface DataFileRow {
  /** Relative paths, which may contain the words of `PLACEHOLDERS`. */
  readonly paths: readonly string[]
  readonly holds: string
  /** The file holds a key or a token. */
  readonly isSecret?: true
  /**
   * How a backup takes the file. The `state` files must fit together, so they are taken at one instant. Each `single` file stands alone,
   * and its path is a folder and a placeholder. The `store` files are made anew for the chosen contents.
   */
  readonly backup?: 'state' | 'single' | 'store'
  /** The file may already exist in the target directory of a restore, which leaves it in place. */
  readonly isKeptByRestore?: true
  /** Whether the file may be deleted while the agent is stopped, and at what cost. */
  readonly deletion: string
}

const PLACEHOLDERS: Readonly<Record<string, string>> = { ID: '[0-9a-f]{64}', DEST: '[0-9a-f]{40}', CHAIN: '[0-9a-f]{12}', '…': '.*' }

const TRUST = { backup: 'state', deletion: 'no: the machine would have to join again' } as const
const STORE = { deletion: 'yes, with all of `journal`, `contents` and `payloads`: contents are fetched again' }
const CHAINS = { deletion: 'no: the history of topics and streams would be lost' }

/** A backup has its files in this order. Keep the row of every file that a released version has backed up, or its backups are refused. */
// prettier-ignore
export const DATA_FILES: readonly DataFileRow[] = [
  { ...TRUST, paths: ['trust/authorities.pem', 'trust/node.pem'], holds: "the cluster's authorities, and this machine's certificate" },
  { ...TRUST, paths: ['trust/node.key', 'trust/gossip-keys'], holds: "this machine's key, and the keys of gossip", isSecret: true },
  { ...TRUST, paths: ['trust/revoked', 'trust/changed', 'trust/seeds'], holds: 'revocations, the time of the last change, and the seeds' },
  { ...TRUST, paths: ['trust/given-seeds', 'trust/address'], holds: 'the addresses that were given with `--join` and `--address`',
    deletion: 'yes: only the last known addresses of the seeds are then used' },
  { ...TRUST, paths: ['trust/outbound'], holds: 'the mark of an outbound member, with its proxy', isSecret: true,
    deletion: 'yes: the machine then expects to be dialled, until the next `polycast up`' },
  { ...TRUST, paths: ['trust/authority.key'], holds: "on seeds: the authority's key", isSecret: true },
  { ...TRUST, paths: ['trust/names', 'trust/hosts'], holds: "on seeds: the names that are taken, and the seed's configured hosts" },
  { ...TRUST, paths: ['trust/key-holders'], holds: "the machines that have ever had the authority's key" },
  // These two stay out of backups, because a restore would bring back tokens that were withdrawn since.
  { paths: ['trust/tokens'], holds: 'the token of `polycast init`, until the agent starts', isSecret: true, deletion: 'no' },
  { paths: ['api-token'], holds: "the token of this node's API", isSecret: true, deletion: 'no' },
  { paths: ['trust-until-…/…'], holds: 'former secrets', isSecret: true, deletion: 'yes, unless you want to return to them' },
  { paths: ['trust-…/…', 'trust/reserve', 'new-identity/…'], holds: 'an unfinished `join` or `init`', isSecret: true,
    deletion: 'no: join again, which continues with the same key' },
  { paths: ['gossip/owner', 'gossip/tags', 'gossip/snapshot', 'gossip/generation'], backup: 'state',
    holds: "the directory's owner, tags set by command, known members, and the number of the last start",
    deletion: 'yes: the agent then needs `join`' },
  { paths: ['gossip/tags.copy'], holds: 'a copy of `gossip/tags`', deletion: 'yes; without both, the agent has only its configured tags' },
  { paths: ['gossip/snapshot-outbound'], holds: 'the known outbound members', deletion: 'yes: each is listed again at its next link' },
  { paths: ['gossip/retired'], holds: 'the mark of `polycast leave`', deletion: 'yes: the machine rejoins at its next start' },
  { paths: ['catalog'], holds: 'the ledger: orders, receipts, names of contents', backup: 'state', deletion: 'no: running deliveries would be lost, and an older order could overwrite a newer one' },
  { paths: ['records'], holds: "this node's replicas of the records, with the hashes of tokens", backup: 'state',
    deletion: 'only if other replicas have them' },
  { paths: ['placed/DEST'], holds: 'the files that deliveries have written to a destination', backup: 'single',
    deletion: "no: those files would count as the machine's own" },
  { paths: ['placed/doubted'], holds: 'the delivered files in which a read has found wrong bytes',
    deletion: 'only once they were sent again' },
  { ...CHAINS, paths: ['chains/own', 'chains/clears'], holds: "this node's topics and streams, and pending clears", backup: 'state' },
  { ...CHAINS, paths: ['chains/subscriptions', 'chains/closed', 'chains/workers', 'chains/sightings', 'chains/drops'], backup: 'state',
    holds: 'the positions and holders of named subscriptions, and the epochs that this node has seen' },
  { ...CHAINS, paths: ['chains/values/CHAIN'], holds: "the retained values of this node's topics", backup: 'single' },
  { ...CHAINS, paths: ['chains/held/CHAIN'], holds: "copies of other nodes' retained values" },
  { paths: ['chains/keys'], holds: 'the public keys of other publishers', deletion: 'yes: they are asked for again' },
  { ...CHAINS, paths: ['chains/bookmarks', 'chains/writers', 'chains/written'], holds: "subscribers' bookmarks, the last request of each writer, and the length of each own chain" },
  { ...CHAINS, paths: ['chains/original'], holds: 'a mark that tells these files from a copy of them' },
  { ...STORE, paths: ['journal'], holds: "the list of the store's contents", backup: 'store' },
  { ...STORE, paths: ['contents/ID/manifest', 'contents/ID/data', 'contents/ID/have'], backup: 'store',
    holds: "a content's manifest, its bytes, and which of its chunks are here" },
  { ...STORE, paths: ['contents/…'], holds: "the store's other files, such as the places of contents in delivered files" },
  { ...STORE, paths: ['payloads/…'], holds: 'large payloads of events on their way into the store' },
  { paths: ['sent/…'], holds: 'the state of directories that were sent', deletion: 'yes: the next `send` of each reads all files' },
  { paths: ['kept-versions/…'], holds: 'copies of the last versions that were sent over slow links',
    deletion: 'yes: the next update of each travels as chunks' },
  {
    paths: ['program/…'],
    holds: 'the consent to upgrades, and the executables that they have brought',
    deletion: 'yes: the installed program runs again, and takes no upgrades',
  },
  { paths: ['paces', 'paces.…'], holds: 'the rates of slow links from senders', deletion: 'yes: the next update travels as chunks' },
  { paths: ['images/…'], holds: 'manifests, tags and pins of images; temporary files of differences',
    deletion: 'yes: registries are asked again, and images have to be pinned or sent again' },
  { paths: ['blobs'], holds: 'which nodes have layers of images', deletion: 'yes: some are read from their registry again' },
  { paths: ['answers/…'], holds: "the last answers of the cache's upstreams, also those that needed credentials", isSecret: true,
    deletion: 'yes: they are missing if an upstream goes down' },
  { paths: ['s3-prefixes/…'], holds: "the positions of an S3 prefix's objects", deletion: 'yes: the next version is read whole' },
  { paths: ['checks/…'], holds: 'copies of files that a hook is testing', deletion: 'yes' },
  { paths: ['uploads/…'], holds: 'marks of unfinished uploads', deletion: 'yes: their chunks stay until they are evicted' },
  { paths: ['event-proofs', 'event-proofs.…'], holds: 'which signed events have been here in the last half hour',
    deletion: 'yes: a member could repeat the events of the last 15 minutes' },
  { paths: ['brought/…'], holds: 'which contents each limited token has brought',
    deletion: 'yes: the token has to bring them again to deliver them by id' },
  { paths: ['files/…'], holds: 'delivered files, unless `dest-roots` names other places', isKeptByRestore: true,
    deletion: 'they are yours' },
  { paths: ['rescued/…'], holds: "the machine's own and edited files that deliveries have replaced", isKeptByRestore: true,
    deletion: 'they are yours, and Polycast never removes them' },
  { paths: ['restoring/…'], holds: 'an unfinished restore', isSecret: true, deletion: 'no: run the restore again' },
  { paths: ['restoring.ended/…'], holds: 'the remains of a finished restore', isKeptByRestore: true, deletion: 'yes' },
  { paths: ['catalog.synced', 'records.synced', 'trust/….sum', 'gossip/….sum'], holds: 'the lengths and checksums that reveal damage to other files',
    deletion: 'yes' },
  { paths: ['migrated'], holds: 'the number of the last migration', deletion: 'yes: the next start looks for older data again' },
  { paths: ['lock', 'lock.…', 'reserve'], holds: 'the lock, and room for a start on a full disk', isKeptByRestore: true, deletion: 'yes' },
  { paths: ['agent.log', 'agent.log.1'], holds: 'the log of an agent that `up` runs in the background, and its older lines', deletion: 'yes' },
]

const PATTERNS = DATA_FILES.flatMap((row) => row.paths.map((path) => ({ row, pattern: patternOf(path) })))
const TOP_NAMES = new Set(DATA_FILES.flatMap(({ paths }) => paths.map((path) => path.split('/')[0]!)))
/** A file is replaced by way of another name, which begins with its own and a dot. */
const STATE_NAMES = [...TOP_NAMES].flatMap((name) => (name === 'files' ? [] : [patternOf(name), patternOf(`${name}.…`)]))

/** The first row that lists a relative path. The path of a folder ends in a slash, and has a row only if all its files share one. */
export function dataFileRow(path: string): DataFileRow | undefined {
  return PATTERNS.find(({ pattern }) => pattern.test(path))?.row
}

/** Whether a path is, or lies in, one of the agent's own entries of a data directory. Both paths are real ones. */
export function isAgentState(directory: string, path: string): boolean {
  if (!path.startsWith(`${directory}/`)) return false
  const [name = ''] = path.slice(directory.length + 1).split('/', 1)
  return STATE_NAMES.some((pattern) => pattern.test(name))
}

/** The paths that a backup takes in this way. */
export function backedUpPaths(way: DataFileRow['backup']): string[] {
  return DATA_FILES.flatMap(({ paths, backup }) => (backup === way ? paths : []))
}

function patternOf(path: string): RegExp {
  return new RegExp(`^${path.replaceAll('.', '\\.').replaceAll(/[A-Z]+|…/g, (word) => PLACEHOLDERS[word]!)}$`)
}

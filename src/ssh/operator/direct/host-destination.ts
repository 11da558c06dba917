/**
 * The survey of the direct way. One script finds the host's tools and its user, resolves the destination, and prints its record. The
 * refusals here are those of an agent (receiving/destination.ts).
 */
import { posix } from 'node:path'
import { fail } from '../../../system/errors.ts'
import { checkedPath, wantedPath, type WantedPlace } from '../../../agent/deliveries/orders/receiving/wanted-path.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { parseRecord, type Delivered } from '../../../outputs/delivered.ts'
import type { Look } from '../../../system/files/look.ts'
import { Mounts } from '../../../outputs/mounts/mounts.ts'
import { orderedRights, type OrderedRights } from '../../../outputs/disk/rights.ts'
import type { Placing } from '../../../outputs/placing.ts'
import { joinRecords, relatedPaths } from '../../../outputs/phases/related-records.ts'
import { CURRENT, HISTORY, RELEASES } from '../../../outputs/release-links.ts'
import { FINDING_HOME, rescueRootsOf } from '../../shared/rescue-roots.ts'
import { FUNCTIONS, HASHERS, looksIn, STATS } from './host-looks.ts'
import { findingRecord, recordPlaceIn, type RecordPlace, type SavedRecord } from './host-record.ts'
import type { Answer, HostShell } from './host-shell.ts'
import { checkLinks, machineIn, RESOLVING } from './host-links.ts'
import { NeedsAgent } from './needs-agent.ts'
import { denied } from './shell-errors.ts'
import { mountPointsIn } from '../../../outputs/mounts/absent-disks.ts'

export interface DestinationWish extends WantedPlace {
  /** Set for several sources. */
  readonly sourceNames?: readonly string[]
  /** The directories among several sources. Empty for a file, and undefined for a single directory. */
  readonly directories: readonly string[] | undefined
  readonly placing: Placing
  readonly createDirectories: boolean
  readonly isForced: boolean
  /** The folder of `--ssh-cache`. */
  readonly cacheFolder: string | undefined
}

export interface HostDestination {
  /** The destination's real path. Its directory is the working directory of all later scripts. */
  readonly path: string
  /** The directory that `--mkdir` has to make, as the order names it. */
  readonly missingParent: string | undefined
  /** The looks of the destination and of all that is on the way to it, by their real paths. */
  readonly way: ReadonlyMap<string, Look>
  readonly isParentLocked: boolean
  readonly stat: (typeof STATS)[number]
  /** The algorithm of the host's tool for hashes. */
  readonly algorithm: string
  readonly user: { readonly uid: number; readonly groups: readonly number[]; readonly umask: number }
  readonly rights: OrderedRights
  readonly mounts: Mounts
  /** The mount points around the destination that /etc/fstab lists, and that have nothing mounted. */
  readonly absentDisks: readonly string[]
  readonly before: Delivered | undefined
  /** The destination has a record that cannot be read. */
  readonly isListDamaged: boolean
  readonly record: RecordPlace
  /** Set if the host can edit its record, so that a new one need not travel whole. */
  readonly savedRecord: SavedRecord | undefined
  /** The folders that may take the host's own files, the best first. */
  readonly rescueRoots: readonly string[]
  /** The relayed way has left its program or its state. */
  readonly wasRelayed: boolean
}

const STEP = 'the survey of the destination'
const NEEDED_TOOLS = ['cat', 'mkdir', 'rmdir', 'mv', 'rm', 'ln', 'chmod', 'ls', 'touch', 'readlink', 'sync']
const USEFUL_TOOLS = ['gzip', 'tar', 'setsid', 'sed', 'tail', 'sleep', 'dd', 'getfacl', 'getcap', 'split', 'cksum', 'xargs', 'cut']
const SETTINGS = 'LC_ALL=C TZ=UTC0 COPYFILE_DISABLE=1; export LC_ALL TZ COPYFILE_DISABLE; unset TAR_OPTIONS GZIP POSIXLY_CORRECT CDPATH'

/** A `sync` that takes no files either ignores them or fails. Its failure counts only if its help shows that it does take them. */
const FLUSH = `flush() { sync "$@" || case $(sync --help 2>&1) in *-f*) false ;; *) sync ;; esac; }`

/** GNU's tools count as such from version 8.21 on. Older ones lack flags of `dd`, or empty the target of `cp --attributes-only`. */
const FINDING_TOOLS = `
for tool in ${[...NEEDED_TOOLS, ...USEFUL_TOOLS].join(' ')}; do command -v $tool >/dev/null && say tool $tool; done
head -c 1 /dev/null && say tool head
case $(stat --version) in
  'stat (GNU coreutils) '8.2[1-9]* | 'stat (GNU coreutils) '8.3[0-9]* | 'stat (GNU coreutils) '9.* | 'stat (GNU coreutils) '[1-9][0-9].*) stat=gnu; say tool gnu ;;
  *) if stat -c %f / >/dev/null; then stat=plain; elif stat -f %Xp / >/dev/null; then stat=bsd; else stat=ls; fi ;;
esac
for hasher in ${[...HASHERS.keys()].map(shellWord).join(' ')} ''; do command -v "\${hasher%% *}" >/dev/null && break; done
who=$(id); uid=\${who#uid=}; uid=\${uid%%[!0-9]*}; home=$(pwd -P)
say stat $stat; say hasher "$hasher"; say id "$who"; say umask $(umask); say home "$home"
${FINDING_HOME}`

/** Resolves the destination, and looks at the entries around it that belong to releases. */
const SURVEYING = `
case $rest in /*) ;; *) rest=$home/$rest ;; esac${RESOLVING}
say real "\${real:-/}"; [ -w "\${real%/*}/" ] || say locked yes
look "$real/${HISTORY}" "$real/${CURRENT}" "\${real%/*}/${HISTORY}"
[ ! -r /proc/self/mountinfo ] || {
  top=\${real#/}; printf '%s mounts ' $mark; grep -F -e " /\${top%%/*}" -e '\\' /proc/self/mountinfo; say said
  [ ! -r /etc/fstab ] || while IFS= read -r line || [ -n "$line" ]; do case $line in *"/\${top%%/*}"* | *\\\\*) say fstab "$line" ;; esac; done </etc/fstab
}`

/**
 * Sets the shell's tools and its prelude. Rejects with `NeedsAgent`, or with an `OutputFailure`.
 * Errors: dest-outside-root, dest-is-root, dest-missing-directory, dest-has-releases, ssh-lost.
 */
export async function surveyDestination(shell: HostShell, wish: DestinationWish): Promise<HostDestination> {
  const { placing, cacheFolder, directories } = wish
  // The path is checked after the survey, when the error can name the home directory. A NUL could not even be sent.
  const wanted = `rest=${shellWord(wantedPath(wish).replaceAll('\0', ''))}`
  shell.prelude = `${SETTINGS}${FUNCTIONS}`
  const script = ['exec 2>/dev/null', FINDING_TOOLS, findingAccounts(placing), wanted, SURVEYING, findingRecord(cacheFolder, directories)]
  const answer = await shell.ask(STEP, script.join('\n'))
  shell.tools = new Set(answer.all('tool'))
  const [stat, hasher] = [STATS.find((one) => one === answer.one('stat')), answer.one('hasher')]
  const user = userIn(answer)
  const lacking = NEEDED_TOOLS.find((tool) => !shell.tools.has(tool)) ?? (HASHERS.has(hasher) ? undefined : 'sha256sum')
  if (lacking !== undefined || user === undefined) throw new NeedsAgent(`it has no ${lacking ?? 'id'}`)
  const [home, path, way, record] = [answer.one('home'), answer.one('real'), looksIn(answer), recordPlaceIn(answer)]
  if (way === undefined || record === undefined || stat === undefined || !path.startsWith('/')) throw shell.malformed(STEP)
  const given = posix.resolve(home, checkedPath([home, '/'], wish))
  if (answer.all('closed').length > 0) throw denied(given)
  await checkLinks(given, path, machineIn(answer, way, user.uid))
  const missingParent = checkWay({ given, path, way }, wish)
  const entering = missingParent === undefined ? `cd ${shellWord(posix.dirname(path))} || exit` : ''
  shell.prelude = `${SETTINGS}; stat=${stat}; hasher=${shellWord(hasher)}${FUNCTIONS}\n${FLUSH}\n${entering}`
  const mounts = Mounts.of(answer.raw('mounts').join('\n'))
  const listed = mountPointsIn(answer.raw('fstab').join('\n'))
  const [algorithm, own] = [HASHERS.get(hasher)!, recordIn(shell, answer, 'record')]
  const root = shell.tools.has('sed') ? record.savedIn : undefined
  const before = await deliveredIn(own, (index) => recordIn(shell, answer, `record${index}`), path, directories)
  return {
    ...{ path, missingParent, way, stat, user, record, mounts, algorithm },
    absentDisks: listed.filter((point) => point !== '/' && !mounts.has(point)),
    savedRecord: own === undefined || root === undefined ? undefined : { root, text: own.toString(), algorithm },
    isParentLocked: answer.all('locked').length > 0,
    rights: await orderedRights(placing, 0, path, async (database, name) => accountIn(answer, database, name)),
    before,
    isListDamaged: own !== undefined && before === undefined && directories?.length !== 0,
    rescueRoots: rescueRootsOf(
      { uid: user.uid, start: home, home: answer.one('own-home'), stateHome: answer.one('state-home') },
      cacheFolder,
    ),
    wasRelayed: answer.all('relayed').length > 0,
  }
}

function recordIn(shell: HostShell, answer: Answer, key: string): Buffer | undefined {
  const [packed] = answer.raw(`packed-${key}`)
  const text = packed === undefined ? answer.raw(key)[0] : shell.unpacked(STEP, packed)
  return text === undefined ? undefined : Buffer.from(text, 'latin1')
}

/** The record of the destination, joined with the related ones. */
async function deliveredIn(
  ownBytes: Buffer | undefined,
  relatedBytes: (index: number) => Buffer | undefined,
  dest: string,
  directories: DestinationWish['directories'],
): Promise<Delivered | undefined> {
  const read = async (bytes: Buffer | undefined, path: string): Promise<Delivered | undefined> => bytes && parseRecord(bytes, path)
  const related = new Map<string, Delivered | undefined>()
  for (const [index, path] of relatedPaths(dest, directories).entries()) related.set(path, await read(relatedBytes(index), path))
  const own = await read(ownBytes, dest)
  return joinRecords(dest, own, related) ?? own
}

/** Returns the directory that has to be made, if there is one. */
function checkWay(
  { given, path, way }: Pick<HostDestination, 'path' | 'way'> & { readonly given: string },
  { createDirectories, isForced, sourceNames }: DestinationWish,
): string | undefined {
  const parent = posix.dirname(path)
  const links = [...way].filter(([one, { kind }]) => kind === 'symlink' && one !== `${path}/${CURRENT}`)
  if (path === '/') throw new NeedsAgent('the destination is the root')
  if (links.some(([link]) => link.includes(`/${RELEASES}/`)) || (posix.basename(path) === RELEASES && way.has(`${parent}/${HISTORY}`)))
    throw new NeedsAgent('the destination may belong to a release')
  if (!isForced && way.has(`${path}/${HISTORY}`) && way.has(`${path}/${CURRENT}`)) {
    if (sourceNames === undefined) throw fail('dest-has-releases', { path })
    if (sourceNames.some((name) => name === RELEASES || name === CURRENT)) throw new NeedsAgent('a source may belong to a release')
  }
  if (way.get(parent)?.kind === 'directory') return undefined
  const missing = { path: posix.dirname(given) }
  if ([...way].some(([one, { kind }]) => (kind === 'file' || kind === 'other') && posix.basename(one) !== HISTORY))
    throw fail('dest-missing-directory', { ...missing, variant: 'not-a-directory' })
  if (!createDirectories) throw fail('dest-missing-directory', missing)
  return missing.path
}

function findingAccounts({ owner, group }: Placing): string {
  const finding = (database: string, name: string | undefined): string =>
    name === undefined || /^\d*$|^-|\0/.test(name)
      ? ''
      : `{ cat /etc/${database}; getent ${database} ${shellWord(name)}; } | while IFS=: read -r name x id x; do
          [ "$name" != ${shellWord(name)} ] || say ${database} "$id"; done\n`
  return finding('passwd', owner) + finding('group', group)
}

function accountIn(answer: Answer, database: string, name: string): number | undefined {
  const id = [name, answer.one(database)].find((text) => /^\d{1,10}$/.test(text))
  return id === undefined || Number(id) >= 2 ** 32 - 1 ? undefined : Number(id)
}

/** Reads a line such as `uid=1000(ann) gid=1000(ann) groups=1000(ann),27(sudo)`. */
function userIn(answer: Answer): HostDestination['user'] | undefined {
  const [, uid, gid, groups = ''] = /^uid=(\d+) gid=(\d+)(?:.* groups=([\d,]*))?/.exec(answer.one('id').replaceAll(/\([^)]*\)/g, '')) ?? []
  const umask = Number.parseInt(answer.one('umask'), 8) & 0o777
  return uid === undefined ? undefined : { uid: Number(uid), groups: [gid, ...(groups.match(/\d+/g) ?? [])].map(Number), umask }
}

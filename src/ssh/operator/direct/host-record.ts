/**
 * A host's record of the delivered files. It is the file that the host's temporary agent reads and writes (host-lists.ts), so each way
 * removes what the other one has left. A host without a usable folder has no record, and then removes old files only with `--delete`.
 *
 * Beside the records lie the scripts that clean up after a delivery whose shell has not done so:
 *
 *     stages.PID     for the login with that process, in case it is killed
 *     kept.NAME      for the stages that a broken delivery has kept at a destination; its first line names them, and its second the login
 */
import { hash } from 'node:crypto'
import { formatPaces, PACES_FILE } from '../../../agent/deliveries/contents/updates/paces-file.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { FORGONE_FILE, ROOT_PREFIX, STATE_PREFIX } from '../../shared/cache-layout.ts'
import { KEPT_PREFIX, LISTS_PREFIX, MAX_KEPT_DAYS } from '../../shared/other-lists.ts'
import { IS_PRIVATE } from '../program/host-survey.ts'
import { onAll, type Answer } from './host-shell.ts'
import { sedScriptBetween } from './record-edits.ts'

/** Where a host keeps the record of one destination. */
export interface RecordPlace {
  /** As `machineName` gives it on the host. */
  readonly machine: string
  /** The name of the record's file. */
  readonly name: string
  /** The process id of the login's shell. */
  readonly login: number
  /** The possible folders of the state, the best first. */
  readonly roots: readonly string[]
  /** The login may write one of `roots`, or make it. */
  readonly isWritable: boolean
  /** The stages that a broken delivery has kept. */
  readonly kept: KeptStages | undefined
  /** The other users who have delivered to the destination since this one. */
  readonly otherUsers: readonly number[]
  /** A delivery has written the parent of a single directory as a whole. */
  readonly isParentDelivered: boolean
  /** The folder of the state that has the record in the place to which it is written, if any has. */
  readonly savedIn: string | undefined
  /** See `Lessons`. */
  readonly forgoneMs: number
}

/** The facts that a host remembers of its direct deliveries, because the next one may come from a machine that knows nothing. */
export interface Lessons {
  /** The time that the program would have saved since the last relayed delivery. */
  readonly forgoneMs: number
  /** The rate of a slow link, by which a later agent asks for a difference. */
  readonly bytesPerSec: number | undefined
}

/** A record's text as it is in one folder of the state, and the algorithm of the host's tool for hashes. */
export interface SavedRecord {
  readonly root: string
  readonly text: string
  readonly algorithm: string
}

export interface KeptStages {
  readonly name: string
  /** A hash of the plan that they were made for. */
  readonly key: string
}

/** The folders of `claimState`, in its order. */
const USUAL_STATE_BASES = `case $XDG_CACHE_HOME in /*) cache=$XDG_CACHE_HOME ;; *) cache=$HOME/.cache ;; esac
set -- /var/tmp "\${TMPDIR:-/tmp}" "$cache" /dev/shm`

/** Tests the first line of the parent's record. */
const HAS_SEVERAL = 'case $line in *hasSeveralSources*) ;; *) say parent-delivered yes; false ;; esac'

/** Short enough for one argument of a `printf` that is not built in. */
const PIECE = /.{1,16000}/gsu

/**
 * The part of the survey that prints the newest record of the destination `$real`, and the facts of a `RecordPlace`. It also finds out
 * whether the relayed way has left anything. An agent names a record by SHA-256, and a host without that tool runs no agent.
 * The records of `relatedPaths` get the keys `record0`, `record1` and so on. `directories` is as for that function, and empty for a file.
 * The newest record's file is left in `$newest`.
 */
export function findingRecord(cacheFolder: string | undefined, directories: readonly string[] | undefined, isPrinting = true): string {
  const related = directories?.map((name) => `"$real"/${shellWord(name)}`) ?? ['"${real%/*}"']
  const isRelated = directories === undefined ? `read -r line <"$newest" && ${HAS_SEVERAL}` : ':'
  const printing = related.map((path, index) => `[ $# != 0 ] && find_record ${path} "$@" && ${isRelated} && print_record record${index}`)
  return `
machine=$(uname -n)
case $machine in *[!A-Za-z0-9_.-]*) machine=$(printf %s "$machine" | tr -c 'A-Za-z0-9_.-' -) ;; esac
for namer in sha256sum 'sha256 -r' 'shasum -a 256' 'openssl dgst -sha256 -r' md5sum; do command -v \${namer%% *} >/dev/null && break; done
find_record() {
  name=$(printf %s "$1" | $namer); name=\${name%% *}; [ \${#name} != 64 ] || name=\${name%${'?'.repeat(24)}}; newest=; shift
  for root do for file in "$root/$machine".*/data/placed/"$name"; do
    [ -f "$file" ] && { [ -z "$newest" ] || [ "$file" -nt "$newest" ]; } && newest=$file
  done; done; [ -n "$newest" ]
}
print_record() {
  if command -v gzip >/dev/null; then printf '%s packed-%s ' $mark $1; gzip -1 <"$newest"; else printf '%s %s ' $mark $1; cat "$newest"; fi; echo
}
print_records() {
  bases=$#; for base do
    case $base in /*) ;; *) base=$home/\${base#./} ;; esac
    root=$base/${STATE_PREFIX}$uid; say root "$root"
    near=$root; until [ -e "$near/." ] || [ -z "$near" ]; do near=\${near%/*}; done; [ ! -w "$near/." ] || say writable yes
    [ ! -e "$base/${ROOT_PREFIX}$uid" ] || say relayed yes
    [ -d "$root" ] && ${IS_PRIVATE} && set -- "$@" "$root"
  done; shift $bases
  ${printing.join('\n')}
  find_record "$real" "$@" && ${isPrinting ? 'print_record record' : ':'} && say record-file "$newest"
  for root do
    for file in "$root/$machine".*/data/agent.log; do [ ! -f "$file" ] || say relayed yes; done
    file=$root/$machine.1/${KEPT_PREFIX}$name; [ ! -f "$file" ] || { read -r line <"$file"; say kept "$line"; }
    file=$root/$machine.1/data/${FORGONE_FILE}; [ ! -f "$file" ] || { read -r line <"$file"; say forgone "$line"; }
  done
}
${cacheFolder === undefined ? USUAL_STATE_BASES : `set -- ${shellWord(cacheFolder.startsWith('/') ? cacheFolder : `./${cacheFolder}`)}`}
print_records "$@"; say machine "$machine"; say record-name "$name"; say login $$
[ ! -e "$real" ] || for base do
  for file in "$base/${LISTS_PREFIX}"*/"$machine.$name"; do
    user=\${file%/*}; user=\${user##*-}
    [ ! -f "$file" ] || [ "$user" = "$uid" ] || { [ -n "$newest" ] && [ "$newest" -nt "$file" ]; } || say other-user "$user"
  done
done`
}

/** Reads the answer to `findingRecord`. Undefined if it is malformed. */
export function recordPlaceIn(answer: Answer): RecordPlace | undefined {
  const [machine, name, login] = [answer.one('machine'), answer.one('record-name'), answer.one('login')]
  if (!/^[\w.-]*$/.test(machine) || !/^[\da-f]{32,40}$/.test(name) || !/^\d{1,10}$/.test(login)) return undefined
  const [, stages, key = ''] = /^# (\.polycast-[\da-f]{8}) (\w+)$/.exec(answer.one('kept')) ?? []
  const otherUsers = answer.all('other-user').filter((user) => /^\d{1,10}$/.test(user))
  const roots = [...new Set(answer.all('root'))]
  return {
    ...{ machine, name, login: Number(login), roots },
    isWritable: answer.all('writable').length > 0,
    savedIn: roots.find((root) => answer.one('record-file') === `${root}/${machine}.1/data/placed/${name}`),
    forgoneMs: Number(/^\d{1,10}$/.exec(answer.one('forgone'))?.[0] ?? 0),
    kept: stages === undefined ? undefined : { name: stages, key },
    isParentDelivered: answer.all('parent-delivered').length > 0,
    otherUsers: [...new Set(otherUsers.map(Number))],
  }
}

/**
 * Shell code that replaces the record, in the first folder that has room. A failure only prints the key `unrecorded`: the files matter
 * more, and the old record stays true for the unchanged ones.
 */
export function writingRecord(place: RecordPlace, text: string, isDurable: boolean): string {
  return replacingRecord(place, isDurable, (aside, placing) => saving(place, aside, text, placing))
}

/** As `writingRecord`, but only the changed lines travel. It fails unless the result has the right hash. Undefined if too many differ. */
export function editingRecord(place: RecordPlace, older: SavedRecord, text: string, isDurable: boolean): string | undefined {
  const script = sedScriptBetween(older.text, text)
  if (script === undefined) return undefined
  return replacingRecord(place, isDurable, (aside, placing) => {
    const editing = `(umask 077; sed -f ${aside}.sed ${recordFile(place)} >${aside})`
    const checking = `case $($hasher <${aside}) in ${hash(older.algorithm, text)}*) ;; *) false ;; esac`
    const then = `{ ${editing} && ${checking} && ${placing} || { rm -f ${aside}; false; }; } && rm -f ${aside}.sed`
    return saving({ ...place, roots: [older.root] }, `${aside}.sed`, script, then)
  })
}

/** Shell code that saves a host's lessons. They are hints, so a failure is ignored. */
export function savingLessons(place: RecordPlace, { forgoneMs, bytesPerSec }: Lessons): string {
  const pacing = bytesPerSec === undefined ? '' : saving(place, `"$slot/data/${PACES_FILE}"`, formatPaces([['', bytesPerSec]]))
  return `${forgoneMs < 1 ? '' : saving(place, `"$slot/data/${FORGONE_FILE}"`, `${Math.round(forgoneMs)}\n`)}${pacing}:\n`
}

/** Shell code that tells other users of the record that `writingRecord` has just written (other-lists.ts). */
export function announcingRecord({ machine, name }: RecordPlace, uid: number): string {
  return `[ -z "$saved" ] || (lists=\${saved%/*}/${LISTS_PREFIX}${uid}; [ -d "$lists" ] || mkdir -m 711 "$lists" || exit
ls -ldn "$lists" | { read -r mode _ owner _; [ "$owner" = ${uid} ] && case $mode in drwx?-??-*) ;; *) false ;; esac; } &&
  twin=$lists/${machine}.${name} && true >"$twin" && { [ -k "$twin" ] || chmod 1644 "$twin"; }) 2>/dev/null\n`
}

/** Shell code that saves the script that cleans up after this login, in case it is killed. */
export function savingCleanup(place: RecordPlace, cleanup: string): string {
  return saving(place, `"$slot/stages.${place.login}"`, cleanup)
}

/** Shell code that notes the stages that a later delivery may resume, with the script that removes them. It prints the key `noted`. */
export function savingKept(place: RecordPlace, { name, key }: KeptStages, cleanup: string): string {
  return `${saving(place, keptFile(place), `# ${name} ${key}\n# ${place.login}\n${cleanup}`)}[ -z "$saved" ] || { say noted yes; say said; }\n`
}

/** Shell code that removes the kept stages of the destination. */
export function clearingKept(place: RecordPlace): string {
  return inSlots(place, `[ -f ${keptFile(place)} ]`, `sh ${keptFile(place)}; rm -f ${keptFile(place)}`)
}

/** Shell code that removes the kept stages of other destinations, unless their login still runs. */
export function clearingIdle(place: RecordPlace): string {
  const isIdle = `{ read -r _; read -r first login; } <"$file" && [ "$first" = '#' ] && ! kill -0 "$login"`
  const running = `if [ "$file" != ${keptFile(place)} ] && [ -f "$file" ] && ${isIdle}; then sh "$file"; rm -f "$file"; fi`
  return inSlots(place, '[ -d "$slot" ]', `for file in "$slot"/${KEPT_PREFIX}*; do ${running}; done`)
}

/** Shell code that runs the saved scripts of logins that have ended, and those of stages that were kept too long. */
export function clearingDead(place: RecordPlace): string {
  const isOver = `case \${file##*/} in stages.*) ! kill -0 "\${file##*.}" ;; *) [ -n "$(find "$file" -mtime +${MAX_KEPT_DAYS - 1})" ] ;; esac`
  const running = `for file do if [ -f "$file" ] && ${isOver}; then sh "$file"; rm -f "$file"; fi; done`
  return inSlots(place, `set -- "$slot"/stages.* "$slot"/${KEPT_PREFIX}* && { [ $# -gt 2 ] || [ -f "$1" ] || [ -f "$2" ]; }`, running)
}

/** Shell code that removes the scripts of `savingCleanup` and `savingKept`. */
export function droppingCleanup({ roots, machine, login, name }: RecordPlace, isKept: boolean): string {
  const names = [`stages.${login}`, ...(isKept ? [KEPT_PREFIX + name] : [])]
  return onAll(
    'rm -f',
    roots.flatMap((root) => names.map((one) => `${root}/${machine}.1/${one}`)),
    '2>/dev/null',
  )
}

/** Shell code that removes all records of this machine and all kept stages, for `--ssh-clean`. */
export function removingRecords(place: RecordPlace, uid: number): string {
  const machine = shellWord(place.machine)
  const removing = `for file in "$slot"/${KEPT_PREFIX}*; do [ ! -f "$file" ] || { sh "$file"; rm -f "$file"; }; done
  for slot in "$root"/${machine}.*; do rm -rf "$slot/data/placed" "$slot/data/${PACES_FILE}" "$slot/data/${FORGONE_FILE}"
    rmdir "$slot/data" "$slot"; done; rmdir "$root"
  lists=\${root%/*}/${LISTS_PREFIX}${uid}
  (cd -P "$lists" && [ "\${PWD##*/}" = "\${lists##*/}" ] && [ -O . ] && rm -f ./${machine}.*) && rmdir "$lists"`
  return `${inSlots(place, '[ -d "$root" ]', removing)}:\n`
}

/** `writing` gives the shell code that fills the file `aside`, and then runs `placing`. */
function replacingRecord(place: RecordPlace, isDurable: boolean, writing: (aside: string, placing: string) => string): string {
  const [file, aside] = [recordFile(place), `"$slot/data/placed/${place.name}.${place.login}"`]
  // The sticky bit keeps systemd-tmpfiles from removing the record. BSD refuses it, and has no such cleaner.
  const placing = `{ chmod 1600 ${aside} || :; } && ${isDurable ? `flush ${aside} && ` : ''}mv -f ${aside} ${file}`
  // Some shells compare the times of files only to the second, so an older record in another folder has to go.
  const dropping = inSlots(place, `[ "$root" != "$saved" ] && [ -f ${file} ]`, `rm -f ${file}`)
  return `${writing(aside, placing)}if [ -z "$saved" ]; then say unrecorded yes; say said; else ${dropping}fi\n`
}

function recordFile({ name }: RecordPlace): string {
  return `"$slot/data/placed/${name}"`
}

function keptFile({ name }: RecordPlace): string {
  return `"$slot/${KEPT_PREFIX}${name}"`
}

/** Shell code that runs `body` for each private `$root` and its `$slot` for which `test` holds. The test comes first, as it is cheaper. */
function inSlots({ roots, machine }: RecordPlace, test: string, body: string): string {
  return `for root in ${roots.map(shellWord).join(' ')}; do slot=$root/${shellWord(machine)}.1
  ${test} && ${IS_PRIVATE} || continue
  ${body}
done 2>/dev/null\n`
}

/** Shell code that writes `file` in the first folder that takes it, runs `then`, and sets `$saved` to that folder. */
function saving(place: RecordPlace, file: string, text: string, then: string = ':'): string {
  const printing = onAll('printf %s', text.match(PIECE) ?? [], '|| exit')
  const writing = `(umask 077; [ -d "$slot/data/placed" ] || mkdir -p "$slot/data/placed" || exit; exec >${file}\n${printing}) && ${then}`
  return `saved=\n${inSlots(place, '{ [ -d "$root" ] || mkdir -p -m 700 "$root"; }', `${writing} && saved=$root && break; rm -f ${file}`)}`
}

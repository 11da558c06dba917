/**
 * A host's record of the delivered files. It is the file that the host's temporary agent reads and writes (state-folder.ts), so each way
 * removes what the other one has left. A host without a usable folder has no record, and then removes old files only with `--delete`.
 */
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { ROOT_PREFIX, STATE_PREFIX } from '../../shared/cache-layout.ts'
import { IS_PRIVATE } from '../program/host-survey.ts'
import { onAll } from './host-shell.ts'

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
}

/** The folders of `claimState`, in its order. */
const USUAL_STATE_BASES = `case $XDG_CACHE_HOME in /*) cache=$XDG_CACHE_HOME ;; *) cache=$HOME/.cache ;; esac
set -- /var/tmp "\${TMPDIR:-/tmp}" "$cache" /dev/shm`

/** Short enough for one argument of a `printf` that is not built in. */
const PIECE = /.{1,16000}/gsu

/**
 * The part of the survey that prints the newest record of the destination `$real`, and the facts of a `RecordPlace`. It also finds out
 * whether the relayed way has left anything. An agent names a record by SHA-256, and a host without that tool runs no agent.
 */
export function findingRecord(cacheFolder: string | undefined): string {
  return `
machine=$(uname -n)
case $machine in *[!A-Za-z0-9_.-]*) machine=$(printf %s "$machine" | tr -c 'A-Za-z0-9_.-' -) ;; esac
for namer in sha256sum 'sha256 -r' 'shasum -a 256' 'openssl dgst -sha256 -r' md5sum; do command -v \${namer%% *} >/dev/null && break; done
name=$(printf %s "$real" | $namer); name=\${name%% *}; [ \${#name} != 64 ] || name=\${name%${'?'.repeat(24)}}; newest=
say machine "$machine"; say record-name "$name"; say login $$
${cacheFolder === undefined ? USUAL_STATE_BASES : `set -- ${shellWord(cacheFolder)}`}
for base do
  case $base in /*) ;; *) base=$home/$base ;; esac
  root=$base/${STATE_PREFIX}$uid; say root "$root"
  [ ! -e "$base/${ROOT_PREFIX}$uid" ] || say relayed yes
  [ -d "$root" ] && ${IS_PRIVATE} || continue
  for file in "$root/$machine".*/data/placed/"$name"; do
    [ -f "$file" ] && { [ -z "$newest" ] || [ "$file" -nt "$newest" ]; } && newest=$file
  done
  for file in "$root/$machine".*/data/agent.log; do [ ! -f "$file" ] || say relayed yes; done
done
[ -z "$newest" ] || if command -v gzip >/dev/null; then printf '%s packed-record ' $mark; gzip -1 <"$newest"; echo
else printf '%s record ' $mark; cat "$newest"; echo; fi`
}

/** Shell code that sets `$slot` to the host's folder of state, and makes it if it is missing. Without one, the variable is empty. */
export function findingSlot({ roots, machine }: RecordPlace): string {
  return `slot=
for root in ${roots.map(shellWord).join(' ')}; do
  { [ -d "$root" ] || mkdir -p -m 700 "$root"; } && ${IS_PRIVATE} && slot=$root/${shellWord(machine)}.1 &&
    { [ -d "$slot/data/placed" ] || (umask 077; mkdir -p "$slot/data/placed"); } && [ -w "$slot/data/placed" ] && break
  slot=
done 2>/dev/null\n`
}

/**
 * Shell code that replaces the record in `$slot`. A failure only prints the key `unrecorded`: the files matter more, and the old record
 * stays true for the unchanged ones.
 */
export function writingRecord({ name, login }: RecordPlace, text: string, isDurable: boolean): string {
  const file = `"$slot/data/placed/${name}"`
  const aside = `"$slot/data/placed/${name}.${login}"`
  const printing = onAll('printf %s', text.match(PIECE) ?? [], '|| exit')
  const placing = `${isDurable ? `flush ${aside} && ` : ''}mv -f ${aside} ${file}`
  return `{ [ -n "$slot" ] && (umask 077; exec >${aside}\n${printing}) && ${placing} || {
  [ -z "$slot" ] || rm -f ${aside}; say unrecorded yes; say said; }; } 2>/dev/null\n`
}

/**
 * Shell code that saves the script that removes a delivery's stages, in case the host crashes. It first runs the saved scripts of logins
 * that have ended.
 */
export function savingCleanup({ login }: RecordPlace, cleanup: string): string {
  return `[ -z "$slot" ] || {
  for file in "$slot"/stages.*; do [ ! -f "$file" ] || kill -0 "\${file##*.}" || { sh "$file"; rm -f "$file"; }; done
  printf %s ${shellWord(cleanup)} >"$slot/stages.${login}"
} 2>/dev/null\n`
}

/** Shell code that removes the script of `savingCleanup`. */
export function droppingCleanup({ roots, machine, login }: RecordPlace): string {
  return onAll(
    'rm -f',
    roots.map((root) => `${root}/${machine}.1/stages.${login}`),
    '2>/dev/null',
  )
}

/** Shell code that removes all records of this machine, for `--ssh-clean`. */
export function removingRecords({ roots, machine }: RecordPlace): string {
  return `for root in ${roots.map(shellWord).join(' ')}; do
  [ -d "$root" ] && ${IS_PRIVATE} || continue
  for slot in "$root"/${shellWord(machine)}.*; do rm -rf "$slot/data/placed"; rmdir "$slot/data" "$slot"; done
  rmdir "$root"
done 2>/dev/null; :\n`
}

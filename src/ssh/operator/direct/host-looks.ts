/**
 * Looks at a host's files with the tools that it has. The shell functions here print in one form for GNU, BusyBox and BSD, and the
 * functions beside them read that form.
 */
import type { Look } from '../../../system/files/look.ts'
import { onAll, type Answer, type HostShell } from './host-shell.ts'

/** The kind of `stat`. `plain` is that of BusyBox and of older GNU tools, and `ls` stands in where there is none. */
export const STATS = ['gnu', 'plain', 'bsd', 'ls'] as const
/**
 * The tools for hashes, the best first, with Node's name of each algorithm. Each prints a hash, a space or two, and the file's name.
 * Without a processor's help, BLAKE2 takes a third of the time of SHA-256. Small routers have only MD5.
 */
export const HASHERS: ReadonlyMap<string, string> = new Map([
  ['b2sum', 'blake2b512'],
  ['sha256sum', 'sha256'],
  ['sha256 -r', 'sha256'],
  ['shasum -a 256', 'sha256'],
  ['openssl dgst -sha256 -r', 'sha256'],
  ['md5sum', 'md5'],
])

/** They read the variables `stat` and `hasher`. A path that cannot be looked at or read is left out. */
export const FUNCTIONS: string = String.raw`
look() {
  case $stat in
    gnu) stat -c "$mark look %f %s %i %u %g %h %d %.9Y %.9Z %n" "$@" ;;
    plain) stat -c "$mark look %f %s %i %u %g %h %d %y %z %n" "$@" ;;
    bsd) stat -f "$mark look %Xp %z %i %u %g %l %d %Fm %Fc %N" "$@" ;;
    *) for one do line=$(ls -ldin "$one") && { say ls "$line"; say listed "$one"; }; done ;;
  esac 2>/dev/null
  say said
}
target() { for one do [ ! -L "$one" ] || { say link "$one"; printf '%s target ' $mark; readlink "$one"; }; done 2>/dev/null; say said; }
access() { for one do [ -r "$one" ] && [ -x "$one" ] || say closed "$one"; [ -w "$one" ] || say locked "$one"; done; }
names() { for one do for name in "$one"/* "$one"/.[!.]* "$one"/..?*; do [ -e "$name" ] || [ -L "$name" ] && say name "$name"; done; done; }
sums() { say sums; $hasher "$@" 2>/dev/null; say said; }
odd_sums() { for one do say odd "$one"; say sum "$($hasher 2>/dev/null <"$one")"; done 2>/dev/null; }`

/** Seconds with a fraction, or a date in UTC. */
const TIME = String.raw`(-?\d{1,20}\.\d{9}|\d{4}-\d\d-\d\d [\d:]{8}(?:\.\d{9})?(?: \+0000)?)`
const STAT_LINE = new RegExp(String.raw`^([\da-fA-F]{1,8}) (\d+) (\d+) (\d+) (\d+) (\d+) (-?\d+) ${TIME} ${TIME} (.+)$`, 's')
const LS_LINE = /^\s*(\d+)\s+(\S)(\S{9})\S?\s+(\d+)\s+(\d+)\s+(\d+)\s+(\d+)/
const S_IFMT = 0o170000
/** By the bits of a mode, which are the same on all systems, and by the letter of ls. */
const KINDS = new Map<number | string, Look['kind']>([
  [0o100000, 'file'],
  [0o040000, 'directory'],
  [0o120000, 'symlink'],
  ['-', 'file'],
  ['d', 'directory'],
  ['l', 'symlink'],
])
/** Counts as a coarse time that proves nothing, so a file with it is always read. */
const UNKNOWN_NS = '0000000'
/** The tools for hashes escape these characters, each in its own way. */
const ODD_NAME = /[\n\r\\]/

/** As `looksIn`, but a malformed answer to the step ends the connection. Errors: ssh-lost. */
export function looksOf(shell: HostShell, step: string, answer: Answer): Map<string, Look> {
  const looks = looksIn(answer)
  if (looks === undefined) throw shell.malformed(step)
  return looks
}

/** The looks in an answer, by the paths that the script gave. Undefined if one is malformed. */
export function looksIn(answer: Answer): Map<string, Look> | undefined {
  const looks = new Map<string, Look>()
  for (const line of answer.all('look')) {
    const fields = STAT_LINE.exec(line)
    const [mtimeNs, ctimeNs] = [fields && nanosecondsOf(fields[8]!), fields && nanosecondsOf(fields[9]!)]
    if (!fields || !mtimeNs || !ctimeNs) return undefined
    const mode = Number.parseInt(fields[1]!, 16)
    // This runs for each file of each host, so the fields are not destructured.
    looks.set(fields[10]!, {
      kind: KINDS.get(mode & S_IFMT) ?? 'other',
      bytes: Number(fields[2]),
      inode: fields[3]!,
      mtimeNs,
      ctimeNs,
      mode: mode & 0o7777,
      uid: Number(fields[4]),
      gid: Number(fields[5]),
      links: Number(fields[6]),
      dev: fields[7]!,
    })
  }
  const names = answer.all('listed')
  for (const [row, line] of answer.all('ls').entries()) {
    const [, ino, type, letters, nlink, uid, gid, size] = LS_LINE.exec(line) ?? []
    if (ino === undefined || names[row] === undefined) return undefined
    const numbers = { uid: Number(uid), gid: Number(gid), links: Number(nlink), bytes: Number(size), mode: modeOf(letters!) }
    looks.set(names[row], { ...numbers, kind: KINDS.get(type!) ?? 'other', inode: ino, dev: '', mtimeNs: UNKNOWN_NS, ctimeNs: UNKNOWN_NS })
  }
  return looks
}

/** The targets of the links in an answer. */
export function targetsIn(answer: Answer): Map<string, string | undefined> {
  const targets = answer.all('target')
  return new Map(answer.all('link').map((path, row) => [path, targets[row]]))
}

/** The script that hashes files. */
export function hashing(paths: readonly string[]): string {
  const [odd, usual] = [paths.filter((path) => ODD_NAME.test(path)), paths.filter((path) => !ODD_NAME.test(path))]
  return onAll('sums', usual) + onAll('odd_sums', odd)
}

/** The hash of each file that could be read, in hex. */
export function hashesIn(answer: Answer): Map<string, string> {
  const sums = answer.all('sum')
  const hashes = new Map(answer.all('odd').flatMap((path, row) => (sums[row] ? [[path, sums[row].replace(/ .*/s, '')] as const] : [])))
  for (const [, hash, path] of answer
    .all('sums')
    .join('\n')
    .matchAll(/(?:^|\n)([\da-f]+) [ *]?([^\n]*)/g))
    hashes.set(path!, hash!)
  return hashes
}

/** The part of a hash that a record keeps. */
export function shortHash(hash: string): string {
  return Buffer.from(hash.slice(0, 32), 'hex').toString('base64url')
}

/** In the form of a stamp: a decimal number without leading zeros. */
function nanosecondsOf(time: string): string | undefined {
  if (!time.includes(' ')) return /^[1-9]/.test(time) ? time.replace('.', '') : String(BigInt(time.replace('.', '')))
  const ms = Date.parse(`${time.slice(0, 10)}T${time.slice(11, 19)}Z`)
  return Number.isNaN(ms) ? undefined : String(BigInt(ms) * 1_000_000n + BigInt(time[19] === '.' ? time.slice(20, 29) : 0))
}

/** The bits of letters such as `rwsr-x--T`. */
function modeOf(letters: string): number {
  let mode = 0
  for (let at = 0; at < 9; at++) {
    if (/[rwxst]/.test(letters[at]!)) mode |= 0o400 >> at
    if (/[st]/i.test(letters[at]!)) mode |= 0o4000 >> Math.floor(at / 3)
  }
  return mode
}

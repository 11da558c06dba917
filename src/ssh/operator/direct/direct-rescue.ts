/**
 * Saves the files of a host that a plan would lose, as outputs/rescue does for an agent. It takes no round trip unless a file that is
 * replaced has another stamp than the record.
 */
import { posix } from 'node:path'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'
import { isSame, type Look } from '../../../system/files/look.ts'
import type { OutputFailure } from '../../../system/failures.ts'
import { replaceableOf } from '../../../outputs/hazards/source-lineage.ts'
import { hasRecordedTimes, isUntouched } from '../../../outputs/local-changes.ts'
import type { Rescued } from '../../../outputs/placing.ts'
import * as terms from '../../../outputs/rescue/rescue-terms.ts'
import type { DirectPlan } from './direct-plan.ts'
import { freeBytesIn } from './direct-stage.ts'
import { hashesIn, hashing, looksOf, shortHash } from './host-looks.ts'
import { onAll, type HostShell } from './host-shell.ts'

interface OwnFile {
  readonly path: string
  readonly found: Look
}

/** A root that the login may write, and the disk that it is on. */
interface Root {
  readonly path: string
  readonly dev: string
  readonly freeBytes: number
}

const STEP = 'the rescue of its own files'

/** The end of gzip's output has the CRC-32 of its input, which is the checksum that an agent records. */
const CHECKSUMS = '; do say checked "$one"; say trailer "$(gzip -1 <"$one" | tail -c 8 | od -An -tx1)"; done 2>/dev/null'

/** They read `root`, `folder`, `earlier` and `above`, the directory of the destination. A path begins with `./`. */
const FUNCTIONS = String.raw`
same() {
  if [ -L "$1" ]; then [ -L "$2" ] && [ "$(readlink "$1")" = "$(readlink "$2")" ]
  else [ -f "$2" ] && [ ! -L "$2" ] && sum=$($hasher <"$1") && [ "$sum" = "$($hasher <"$2")" ]; fi 2>/dev/null
}
has_all() { for one do same "$one" "$root/$old$above/$one" || return; done; }
copy() {
  if [ -L "$1" ]; then ln -s -- "$(readlink "$1")" "$2"; else cp -p "$1" "$2" 2>/dev/null || { rm -f "$2"; cat <"$1" >"$2"; }; fi
}
keep() {
  how=$1; to=$folder$above/${'${2%/*}'}; shift; mkdir -p "$to" || return
  [ -z "$earlier" ] || for one do
    shift
    for old in $earlier; do [ ! -L "$one" ] && same "$one" "$root/$old$above/$one" && ln "$root/$old$above/$one" "$to" && continue 2; done
    set -- "$@" "$one"
  done 2>/dev/null
  [ $# = 0 ] || { [ $how = link ] && ln "$@" "$to" 2>/dev/null; } ||
    for one do [ -e "$folder$above/$one" ] || { [ ! -e "$one" ] && [ ! -L "$one" ]; } || copy "$one" "$folder$above/$one" || return; done
}`

export class DirectRescue {
  readonly #shell: HostShell
  readonly #plan: DirectPlan

  constructor(shell: HostShell, plan: DirectPlan) {
    this.#shell = shell
    this.#plan = plan
  }

  /** `looks` is the result of `DirectStage.finish`. Undefined if nothing has to be saved. Errors: own-files, ssh-lost. */
  run(looks: ReadonlyMap<string, Look>): Promise<Rescued | undefined> {
    return this.#inSomeRoot(
      (path) => looks.get(this.#plan.files.wordOf(path)),
      (root, own) => this.#save(root, own),
    )
  }

  /** As `run`, for a dry run. It names the root, and writes nothing. */
  foresee(): Promise<Rescued | undefined> {
    return this.#inSomeRoot(
      (path) => this.#plan.files.at(path),
      (root) => Promise.resolve(root),
    )
  }

  async #inSomeRoot(
    lookAt: (path: string) => Look | undefined,
    save: (root: string, own: readonly OwnFile[]) => Promise<string | OutputFailure>,
  ): Promise<Rescued | undefined> {
    const { files, destination } = this.#plan
    const own = await this.#find(lookAt)
    if (own.length === 0) return undefined
    const wanted = terms.rootsFor(destination.path, destination.rescueRoots)
    const { roots, unreadable } = await this.#survey(wanted, own)
    let refusal: OutputFailure | undefined
    for (const root of roots) {
      const copied = own.filter(({ found }) => found.kind === 'file' && !(this.#mayLink(found) && found.dev === root.dev))
      const closed = copied.find(({ path }) => unreadable.has(files.wordOf(path)))
      const bytes = copied.reduce((sum, { found }) => sum + found.bytes, 0)
      const result =
        closed !== undefined
          ? terms.unrescuable(files.shown(closed.path), terms.UNREADABLE)
          : bytes > root.freeBytes
            ? terms.unrescuable(files.shown(own[0]!.path), terms.lacksRoom(root.path, bytes, root.freeBytes))
            : await save(root.path, own)
      if (typeof result === 'string') return terms.rescuedTo(result, own, files.name)
      refusal ??= result
    }
    throw refusal ?? terms.unrescuable(files.shown(own[0]!.path), terms.noRoot(wanted))
  }

  /** The files and links that would be lost, sorted by path. */
  async #find(lookAt: (path: string) => Look | undefined): Promise<OwnFile[]> {
    const { files, steps, removals } = this.#plan
    if (this.#plan.terms.rescueRoots === undefined) return []
    const before = replaceableOf(this.#plan.terms)
    const made = new Map(steps.flatMap((step) => (step.action === 'make' ? [[step.entry.path, step] as const] : [])))
    const paths = new Set([...made.keys(), ...removals.flatMap(({ path, isDisplaced }) => (isDisplaced ? path : []))])
    const doubted: OwnFile[] = []
    const hashes = new Map<string, string>()
    for (const path of [...paths].sort()) {
      const [found, planned] = [lookAt(path), files.at(path)]
      if ((found?.kind !== 'file' && found?.kind !== 'symlink') || isUntouched(before, path, found)) continue
      // The plan's targets and hashes count unless the entry has changed during the transfer.
      const isAsPlanned = planned !== undefined && isSame(found, planned, Infinity)
      const [target, hash] = isAsPlanned ? [files.targetOf(path), files.hashes.get(path)] : []
      if (target !== undefined && before?.entries.get(path)?.some((known) => known.target === target) === true) continue
      if (hash !== undefined && made.get(path)?.record?.hash === shortHash(hash)) continue
      if (hash !== undefined) hashes.set(files.wordOf(path), hash)
      doubted.push({ path, found })
    }
    if (before === undefined) return doubted
    const delivered = await this.#withDeliveredBytes(doubted, hashes)
    return doubted.filter((file) => !delivered.has(file))
  }

  /** Those of some files whose bytes a delivery has written. `known` has the hashes that the host has already printed. */
  async #withDeliveredBytes(doubted: readonly OwnFile[], known: ReadonlyMap<string, string>): Promise<Set<OwnFile>> {
    const {
      files,
      terms: { before },
    } = this.#plan
    const sized = doubted.flatMap((file) => {
      const { path, found } = file
      const entries = before?.entries.get(path)?.filter(({ stamp }) => found.kind === 'file' && stamp?.bytes === found.bytes) ?? []
      return entries.length === 0
        ? []
        : { file, entries, word: files.wordOf(path), isHashed: entries.every(({ hash }) => hash !== undefined) }
    })
    const asked = sized.filter(({ word, isHashed }) => !isHashed || !known.has(word))
    const words = (isHashed: boolean): string[] => asked.flatMap((one) => (one.isHashed === isHashed ? one.word : []))
    const script = hashing(words(true)) + onAll('for one in', words(false), CHECKSUMS)
    const answer = asked.length === 0 ? undefined : await this.#shell.ask(STEP, script, workOf(asked.map(({ file }) => file)))
    const hashes = new Map([...known, ...(answer === undefined ? [] : hashesIn(answer))])
    const trailers = answer?.all('trailer').map((text) => Buffer.from(text.replaceAll(/\s/g, ''), 'hex')) ?? []
    const checksums = new Map(
      answer?.all('checked').map((word, row) => [word, trailers[row]?.length === 8 && trailers[row].readUInt32LE()]),
    )
    const delivered = sized.filter(({ file, word, entries }) =>
      entries.some((entry) => {
        const { hash, checksum } = entry
        if (hash === undefined && checksum === undefined) return hasRecordedTimes(entry, file.found)
        return (hashes.has(word) && hash === shortHash(hashes.get(word)!)) || (checksum !== undefined && checksum === checksums.get(word))
      }),
    )
    return new Set(delivered.map(({ file }) => file))
  }

  /** Finds the roots that can be used, and the files that cannot be copied. */
  async #survey(wanted: readonly string[], own: readonly OwnFile[]): Promise<{ roots: Root[]; unreadable: Set<string> }> {
    const { files, destination } = this.#plan
    const words = own.map(({ path }) => files.wordOf(path))
    // In /var/tmp another user may have made a folder or a link of the root's name first.
    const checking = `; do near=$root; until [ -e "$near/." ] || [ -L "$near" ] || [ -z "$near" ]; do near=\${near%/*}; done
  [ -w "$near/." ] && { [ "$near" != "$root" ] || { [ -O "$root" ] && [ ! -L "$root" ]; }; } || continue
  say usable "$root"; say near "$near/."; say room "$(df -Pk "$near/." 2>/dev/null)"; look "$near/."
done`
    const script = onAll('for root in', wanted, checking) + onAll('for one in', words, '; do [ -r "$one" ] || say unreadable "$one"; done')
    const answer = await this.#shell.ask(STEP, script, { paths: own.length })
    const [looks, nearest, rooms] = [looksOf(this.#shell, STEP, answer), answer.all('near'), answer.all('room')]
    const roots = answer.all('usable').map((path, row) => ({
      path,
      dev: looks.get(nearest[row] ?? '')?.dev ?? '',
      freeBytes: freeBytesIn(rooms[row] ?? '', destination.user.uid),
    }))
    return { roots: roots.filter(({ path }) => wanted.includes(path)), unreadable: new Set(answer.all('unreadable')) }
  }

  /** Returns the folder that has all the files, or the refusal. */
  async #save(root: string, own: readonly OwnFile[]): Promise<string | OutputFailure> {
    const { files, destination } = this.#plan
    const folder = posix.join(root, terms.newFolderName(destination.record.machine))
    const groups = new Map<string, string[]>()
    for (const { path, found } of own) {
      const word = files.wordOf(path)
      appendTo(groups, `${found.kind === 'file' && this.#mayLink(found) ? 'link' : 'copy'} ${posix.dirname(word)}`, word)
    }
    const keeping = [...groups].map(([key, words]) => onAll(`keep ${key.split(' ', 1)[0]}`, words, '|| exit'))
    const script = `umask 077; root=${shellWord(root)}; folder=${shellWord(folder)}
above=${shellWord(posix.dirname(destination.path).replace(/^\/$/, ''))}; dest=$above/${shellWord(files.name)}${FUNCTIONS}
mkdir -p "$root" && [ -O "$root" ] && [ ! -L "$root" ] || exit
set --; for old in "$root"/*; do [ ! -e "$old$dest" ] && [ ! -L "$old$dest" ] || set -- "$@" "\${old##*/}"; done
while [ $# -gt ${terms.MAX_COMPARED_FOLDERS} ]; do shift; done
earlier=; for old do case $old in *[!A-Za-z0-9_.-]*) ;; *) earlier="$old $earlier" ;; esac; done
for old in $earlier; do\n${onAll('has_all', [...groups.values()].flat(), '|| continue')}say twin "$old"; exit 0; done
mkdir "$folder" || exit
(${keeping.join('')}flush -f "$folder") || { rm -rf "$folder"; exit 1; }`
    const answer = await this.#shell.ask(STEP, script, workOf(own))
    if (answer.code === 0) return answer.one('twin') === '' ? folder : posix.join(root, answer.one('twin'))
    const reason = answer.words.split('\n').at(-1)!.replace(/.*: /, '')
    return terms.unrescuable(files.shown(own[0]!.path), `writing to ${root} fails${reason === '' ? '' : ` (${reason})`}`)
  }

  /** A hard link is no copy of a file that can be changed later by another of its names. Linux lets users link only their own files. */
  #mayLink({ links, uid }: Look): boolean {
    const { user } = this.#plan.destination
    return links === 1 && (user.uid === 0 || uid === user.uid)
  }
}

/** A file may be read for a comparison, and then again for its copy. */
function workOf(own: readonly OwnFile[]): { paths: number; bytes: number } {
  return { paths: own.length, bytes: 4 * own.reduce((sum, { found }) => sum + found.bytes, 0) }
}

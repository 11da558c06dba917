/** Changes a directory at random, as a build or an application would. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import type { Random } from '#src/core/lib/random.js'
import { sampleBytes } from '../../testing/cluster.ts'
import { at, isAtOrBelow, kindsIn, type Kind } from './snapshots.ts'

/** Few names, so that the source and the member often choose the same. */
const PLAIN_NAMES = 'a b c lib lib.js lib-x cache private x.log keep.log tmp1 .env README readme'.split(' ')
const ODD_NAMES = [
  ...['two words', '-rf', 'new\nline', 'back\\slash', 'st*r', '[x]', '%41', 'end.', 'end ', '#x', '!x', '__proto__', '10', '9', '...'],
  ...['caf\xc3\xa9', 'cafe\xcc\x81', 'latin\xe9', '\xf0\x9f\x98\x80', 'L'.repeat(255)],
]
/** This file is never changed, so the source is never empty. */
const ANCHOR = 'anchor'
/** The directory with the many files of a large tree. They are rarely chosen. */
const MANY = 'many'
/** The directory beside the destination that outward links lead to. No delivery may change it. */
export const NEIGHBOUR = 'neighbour'
const MAX_DEPTH = 4

export interface EditedTree {
  readonly top: string
  readonly uid: number
  readonly isLarge: boolean
  /** The source may have links that lead out of it. A member would follow such a link of its own, unlike rsync. */
  readonly isSource: boolean
}

/** `kinds`: those that it applies to; none if it makes a new entry. `work` returns a detail, or false if it is not possible. */
type Act = [name: string, kinds: Kind[], work: (path: string) => string | false | void]

export class RandomEdits {
  readonly #tree: EditedTree
  readonly #random: Random

  constructor(tree: EditedTree, random: Random) {
    this.#tree = tree
    this.#random = random
  }

  /** Makes the top. A large tree has some MB, and enough files for the agents' batches. */
  begin(): void {
    const { top, uid, isLarge } = this.#tree
    const random = this.#random
    fs.mkdirSync(top)
    fs.writeFileSync(at(top, ANCHOR), this.#noise(isLarge ? 3_000_000 : 10))
    if (isLarge) fs.mkdirSync(at(top, MANY))
    for (let index = isLarge ? random.pick([80, 1100]) : 0; index > 0; index--)
      fs.writeFileSync(at(top, `${MANY}/${index}`), this.#noise(random.pick([100, 100, 3000, 10_000])))
    for (const path of ['', ...kindsIn(top).keys()]) fs.chownSync(at(top, path), uid, uid)
  }

  /** Makes one change, and describes it. Undefined if the chosen one was not possible. */
  edit(): string | undefined {
    const random = this.#random
    const kinds = kindsIn(this.#tree.top)
    kinds.delete(ANCHOR)
    const choose = (...wanted: Kind[]): string | undefined => {
      const paths = [...kinds].filter(([path, kind]) => wanted.includes(kind) && (!path.startsWith(`${MANY}/`) || random.below(100) === 0))
      return paths.length === 0 ? undefined : random.pick(paths)[0]
    }
    const folders = [...kinds].filter(([path, kind]) => kind === 'directory' && path.split('/').length <= MAX_DEPTH)
    const fresh =
      random.pick(['', '', ...folders.map(([path]) => `${path}/`)]) + random.pick(random.below(10) < 3 ? ODD_NAMES : PLAIN_NAMES)
    const [name, wanted, act] = random.pick(this.#acts(kinds, fresh, choose('file')))
    const path = wanted.length === 0 ? fresh : choose(...wanted)
    const result = path === undefined ? false : act(path)
    return result === false ? undefined : `${name} ${[path, result].flatMap((word) => (word ? JSON.stringify(word) : [])).join(' ')}`
  }

  /** Likelier acts are listed more often. `fresh` is a path for a new entry, and `other` is a second file. */
  #acts(kinds: Map<string, Kind>, fresh: string, other: string | undefined): Act[] {
    const random = this.#random
    const { top, uid, isSource } = this.#tree
    const full = (path: string): Buffer => at(top, path)
    const all: Kind[] = ['file', 'directory', 'link']
    const remove = (path: string): void => removeEntry(top, path)
    const chmod = (path: string, modes: number[]): string => {
      const mode = random.pick(modes)
      fs.chmodSync(full(path), mode)
      return mode.toString(8)
    }
    const create = (path: string): string | false =>
      !kinds.has(path) && this.#make(path, random.pick(['file', 'file', 'file', 'file', 'directory', 'directory', 'link']))
    const rename = (path: string): string | false => {
      // A moved link could come to lead out of the destination.
      const hasLink = [...kinds].some(([inside, kind]) => kind === 'link' && isAtOrBelow(inside, path))
      if (kinds.has(fresh) || isAtOrBelow(fresh, path) || (hasLink && !isSource)) return false
      fs.renameSync(full(path), full(fresh))
      return fresh
    }
    const copy = (path: string): string | false => {
      if (kinds.has(fresh)) return false
      fs.copyFileSync(full(path), full(fresh))
      fs.chownSync(full(fresh), uid, uid)
      return fresh
    }
    const swap = (path: string): string | false => {
      if (other === undefined || other === path) return false
      fs.renameSync(full(path), full('spare'))
      fs.renameSync(full(other), full(path))
      fs.renameSync(full('spare'), full(other))
      return other
    }
    const retype = (path: string): string => {
      remove(path)
      return this.#make(path, random.pick(all.filter((kind) => kind !== kinds.get(path))))
    }
    const touch = (path: string): void => {
      const seconds = 1e9 + random.below(7e8)
      fs.utimesSync(full(path), seconds, seconds)
    }
    const twice: Act[] = [
      ['create', [], create],
      ['create', [], create],
      ['rewrite', ['file'], (path) => fs.writeFileSync(full(path), this.#bytes())],
      ['edit unseen', ['file'], (path) => editUnseen(full(path), random)],
      ['rename', all, rename],
      ['retype', all, retype],
      ['chmod', ['file'], (path) => chmod(path, [0o644, 0o600, 0o755, 0o444, 0o640, 0o700])],
      ['remove', all, remove],
    ]
    return [
      ...twice,
      ...twice,
      ['append', ['file'], (path) => fs.appendFileSync(full(path), this.#noise(50))],
      ['copy', ['file'], copy],
      ['swap', ['file'], swap],
      ['chmod', ['directory'], (path) => chmod(path, [0o555, 0o555, 0o755, 0o700])],
      ['touch', ['file'], touch],
    ]
  }

  #make(path: string, kind: Kind): string {
    const random = this.#random
    const { top, uid, isSource } = this.#tree
    const full = at(top, path)
    if (kind === 'file') {
      fs.writeFileSync(full, this.#bytes())
      fs.chmodSync(full, random.pick([0o644, 0o644, 0o644, 0o644, 0o644, 0o755, 0o600, 0o444, 0o664]))
    } else if (kind === 'link') {
      const up = '../'.repeat(path.split('/').length - 1)
      const outward = isSource ? [`${up}../${NEIGHBOUR}`, `${up}../${NEIGHBOUR}/a`, '/nonexistent/a'] : []
      fs.symlinkSync(random.pick([random.pick(PLAIN_NAMES), up + random.pick(PLAIN_NAMES), 'nowhere', '.', ...outward]), full)
    } else {
      fs.mkdirSync(full)
      for (const name of random.shuffle([...PLAIN_NAMES]).slice(0, random.below(4)))
        this.#make(`${path}/${name}`, random.pick(['file', 'file', 'file', 'file', 'file', 'link', 'directory']))
      fs.chmodSync(full, random.pick([0o755, 0o755, 0o755, 0o755, 0o755, 0o755, 0o555, 0o700]))
    }
    fs.lchownSync(full, uid, uid)
    return kind
  }

  #bytes(): Buffer {
    const random = this.#random
    const length = random.pick([0, 1, 10, 300, 5000, ...(this.#tree.isLarge ? [70_000, 300_000, 1_200_000] : [])])
    const dice = random.below(8)
    return dice === 0 ? Buffer.alloc(length) : dice === 1 ? Buffer.alloc(length, 'same') : this.#noise(length)
  }

  #noise(length: number): Buffer {
    return sampleBytes(String(this.#random.uint32()), length)
  }
}

/** Removes an entry with everything in it. */
export function removeEntry(top: string, path: string): void {
  fs.rmSync(at(top, path), { recursive: true, force: true })
}

/** Flips a bit of a file, and keeps its size and mtime. */
function editUnseen(path: Buffer, random: Random): false | void {
  const bytes = fs.readFileSync(path)
  if (bytes.length === 0) return false
  const position = random.below(bytes.length)
  bytes[position] = bytes[position]! ^ 1
  // Node cannot set a time to the nanosecond. The file is passed as a descriptor, because its name may not be UTF-8.
  const fd = fs.openSync(path, 'r+')
  try {
    const { mtimeNs } = fs.fstatSync(fd, { bigint: true })
    fs.writeSync(fd, bytes, position, 1, position)
    const time = `@${mtimeNs / 1_000_000_000n}.${String(mtimeNs % 1_000_000_000n).padStart(9, '0')}`
    execFileSync('touch', ['-m', '-d', time, '-'], { stdio: ['ignore', fd, 'inherit'] })
  } finally {
    fs.closeSync(fd)
  }
}

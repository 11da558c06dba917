/** Writes the builds of the storm over ssh on the operator's machine. */
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Random } from '#src/core/lib/random.js'
import { sampleBytes } from '../../testing/cluster.ts'
import { snapshotOf } from '../like-rsync/snapshots.ts'
import { chance } from '../play/chance.ts'
import type { Build, Shape } from './story.ts'

/** Each build has a file, a directory or a link here. */
export const SHIFTING = 'sub/shifting'

export interface BuildWishes {
  /** `hashed`: most of its files have new names. `empty`: it has no file. `foreign`: it is of another project. */
  readonly kind?: 'hashed' | 'empty' | 'foreign'
  /** It is built in this folder, in the place of the last build there. By default each build has a checkout of its own. */
  readonly checkout?: string
  /** The index ends with these bytes, or with that many new ones. */
  readonly bulk?: number | Buffer
}

/** Builds share some files, and each has some of its own. Several sources lie in a folder like /tmp, whose rights must not travel. */
export function writeBuild(folder: string, name: string, shape: Shape, random: Random, wishes: BuildWishes): Build {
  const { kind, checkout = name, bulk = 0 } = wishes
  // The directory has the name of the site, as rsync's users often have it.
  const source = `${checkout}/site`
  const top = path.join(folder, source)
  rmSync(top, { recursive: true, force: true })
  mkdirSync(top, { recursive: true, mode: 0o755 })
  const write = (file: string, text: string | Buffer, mode: number = 0o644): void => {
    mkdirSync(path.dirname(path.join(top, file)), { recursive: true, mode: 0o755 })
    writeFileSync(path.join(top, file), text, { mode })
  }
  if (kind === 'foreign') for (const file of ['blog.html', 'lib/blog.js']) write(file, name)
  if (kind === 'foreign' || kind === 'empty') return { name, source, tree: snapshotOf(top), isForeign: kind === 'foreign' }

  write('index', Buffer.concat([Buffer.from(`${name}\n`), typeof bulk === 'number' ? sampleBytes(name, bulk) : bulk]))
  if (shape !== 'file') {
    write('secret', name, 0o600)
    write('sub/a', name, random.pick([0o644, 0o640, 0o755]))
    write(`sub/only-${name}`, name)
    const shifting = random.pick([SHIFTING, `${SHIFTING}/inside`, undefined])
    if (shifting === undefined) symlinkSync(`only-${name}`, path.join(top, SHIFTING))
    else write(shifting, name)
    const ending = kind === 'hashed' ? `.${random.uint32().toString(16)}` : ''
    for (let number = 0; number < 24; number++) write(`lib/${number % 6}/${number}${ending}`, chance(random, 0.7) ? name : 'common')
  }
  if (shape === 'directory' || shape === 'release') write(`only-${name}`, name)
  const tree = new Map(snapshotOf(top))
  if (shape === 'several') {
    // A link that is named as a source arrives as the file that it leads to.
    symlinkSync('sub/a', path.join(top, 'named'))
    tree.set('named', tree.get('sub/a')!)
  }
  if (shape === 'several' || shape === 'file') chmodSync(top, 0o1777)
  return { name, source, tree, isForeign: false }
}

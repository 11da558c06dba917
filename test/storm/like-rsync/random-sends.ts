/** Chooses the sends of a seed: mostly the next build, and now and then a mistake. */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { Random } from '#src/core/lib/random.js'
import { SLIPS } from '../safety/slips.ts'
import { randomFlags } from './random-flags.ts'
import type { Send, TwinSites } from './twin-sites.ts'

export interface PlannedSend extends Send {
  /** For the report. */
  readonly title: string
  /** Undoes the changes that the source has got for this send alone. */
  readonly cleanUp?: () => void
}

const BOTH = ['all', 'role=web,role=worker'].map((selector) => ({ words: ['--to', selector], includesSender: true }))

/** In each of these the operator means both machines. */
const MISTYPED_RECEIVERS: readonly (readonly string[])[] = [
  ['--to', 'role=web,role=wroker'],
  ['--to', 'role=web,role='],
  ['--to', 'role=worker', '--to', 'role=web'],
]

/** `timesShare` is the share of sends with `--times`. */
export function randomSend(sites: TwinSites, random: Random, timesShare: number): PlannedSend {
  const usual = { flags: randomFlags(random, timesShare), hasDryRun: random.below(2) === 0 }
  const dice = sites.member.history.sent.size === 0 ? 1 : random.float()
  if (dice < 0.06) return { ...usual, title: 'an empty build', cleanUp: emptied(sites.source, random) }
  if (dice < 0.12) return { ...usual, title: 'a second source', source: secondSource(sites.source) }
  if (dice < 0.22) {
    const [title, slip] = random.pick(Object.entries(SLIPS))
    if (slip.isDeleting === true) sites.member.addSpared()
    return { ...usual, title, slip, flags: { rules: [], delete: slip.isDeleting === true } }
  }
  if (dice < 0.25) {
    const words = random.pick(MISTYPED_RECEIVERS)
    return { ...usual, title: words.join(' '), receivers: { words, includesSender: true, isMistyped: true }, flags: { rules: [] } }
  }
  if (dice >= 0.33) return { ...usual, title: 'the build' }
  const receivers = random.pick(BOTH)
  return { ...usual, title: receivers.words.join(' '), receivers }
}

/** Puts a directory without files in the place of the source. The result brings the source back. */
function emptied(source: string, random: Random): () => void {
  fs.renameSync(source, `${source}.whole`)
  fs.mkdirSync(join(source, random.pick(['', 'assets'])), { recursive: true })
  return () => {
    fs.rmSync(source, { recursive: true })
    fs.renameSync(`${source}.whole`, source)
  }
}

/** Another project, which shares no name with the first. */
function secondSource(first: string): string {
  const source = join(dirname(first), 'blog')
  fs.mkdirSync(join(source, 'posts'), { recursive: true })
  for (const name of ['blog.html', 'posts/first']) fs.writeFileSync(join(source, name), name)
  return source
}

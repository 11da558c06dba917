/**
 * A random tree changes at the source and on a member. After each send the member has what `rsync -a --checksum` gives, except where the
 * manual says otherwise, and a dry run has foretold it. Some sends are mistakes, and all have to pass the checks of ../safety.
 *
 * `RSYNC_SEEDS=7,100-120` runs other seeds. With an odd seed the agents are not root, and every third seed has a large tree.
 * `RSYNC_CHECKOUT=DIR` runs the program of another built checkout.
 */
import assert from 'node:assert/strict'
import { chownSync, existsSync, mkdirSync } from 'node:fs'
import { test, type TestContext } from 'node:test'
import { HAZARD_CODES } from '#src/core/lib/hazards/hazard-table.js'
import { Random } from '#src/core/lib/random.js'
import { casesOf, IS_WHOLE, sampled } from '#src/core/lib/testing/sampling.js'
import { tally } from '../report.ts'
import { RandomEdits, removeEntry } from './random-edits.ts'
import { flagsText } from './random-flags.ts'
import { randomSend } from './random-sends.ts'
import { NEEDS, NOBODY, startPair, TwinSites, type AgentPair } from './twin-sites.ts'

const SEEDS = (process.env['RSYNC_SEEDS'] ?? (IS_WHOLE ? '1,2,3' : '1,2')).split(',').flatMap((range) => {
  const [first = NaN, last = first] = range.split('-').map(Number)
  assert.ok(Number.isInteger(first) && last >= first, `RSYNC_SEEDS has ${range}, which is neither a number nor a range such as 100-120`)
  return Array.from({ length: last - first + 1 }, (_, index) => first + index)
})
const CHECKOUT = process.env['RSYNC_CHECKOUT']
const ROUNDS = { small: casesOf(30, 12), large: casesOf(15, 5) }
const SHOWN_STEPS = 25

async function compare(t: TestContext, pair: AgentPair, seed: number): Promise<void> {
  const random = new Random(seed)
  const sites = new TwinSites(pair, `seed-${seed}`)
  const { dest } = sites.member
  const tree = { uid: pair.uid, isLarge: seed % 3 === 0 }
  const editors = {
    source: new RandomEdits({ ...tree, top: sites.source, isSource: true }, random.fork('source')),
    member: new RandomEdits({ ...tree, top: dest, isSource: false }, random.fork('member')),
  }
  const steps: string[] = []
  const edit = (side: keyof typeof editors, count: number): void => {
    for (let made = 0; made < count; made++) steps.push(`${side}: ${editors[side].edit() ?? 'nothing'}`)
  }
  editors.source.begin()
  edit('source', 25)
  // Half of the first deliveries meet files of the machine.
  if (random.below(2) === 0) {
    mkdirSync(dest)
    chownSync(dest, pair.uid, pair.uid)
    edit('member', 25)
  }
  const refused: string[] = []
  for (let round = 1; round <= ROUNDS[tree.isLarge ? 'large' : 'small']; round++) {
    edit('source', random.pick([0, 1, 2, 4, 8]))
    if (existsSync(dest)) edit('member', random.pick([0, 1, 2, 4, 8]))
    for (const path of sites.member.removeOutwardLinks()) steps.push(`member: remove the link ${JSON.stringify(path)}`)
    const send = randomSend(sites, random, seed % 4 < 2 ? 0.8 : 0.1)
    // After a refusal the member clears the way, or the operator allows the hazard that it names. A mistyped command is not repeated.
    for (let { flags } = send; ;) {
      steps.push(`round ${round}: send ${send.title} ${flagsText(flags)}`)
      const { faults, refusals, obstacles } = await sites.send({ ...send, flags })
      steps.push(...[...refusals].map(([code, message]) => `refused with ${code}: ${message}`))
      const repeat = `TEST_WHOLE=1 RSYNC_SEEDS=${seed} npm test -- storm --files like-rsync.test`
      if (faults.length > 0) assert.fail([...faults, 'after:', ...steps.slice(-SHOWN_STEPS), `To repeat it: ${repeat}`].join('\n'))
      refused.push(...refusals.keys())
      const hazards = HAZARD_CODES.filter((code) => refusals.has(code))
      if (send.slip !== undefined || send.receivers?.isMistyped === true || hazards.length + obstacles.length === 0) break
      if (hazards.length > 0) flags = { ...flags, allow: [...(flags.allow ?? []), ...hazards] }
      for (const path of obstacles) removeEntry(dest, path)
      if (obstacles.length > 0) steps.push(`member: remove ${JSON.stringify(obstacles)}`)
    }
    send.cleanUp?.()
  }
  t.diagnostic(`seed ${seed}: ${steps.length} steps; refused: ${tally(refused) || 'nothing'}`)
}

for (const [user, uid] of Object.entries({ root: 0, nobody: NOBODY })) {
  const seeds = SEEDS.filter((seed) => (seed % 2 === 0) === (uid === 0))
  if (seeds.length === 0) continue
  test(sampled(`agents that run as ${user} deliver what rsync would`), NEEDS, async (t) => {
    const pair = await startPair(t, uid, CHECKOUT)
    for (const seed of seeds) await t.test(`seed ${seed}`, (own) => compare(own, pair, seed))
  })
}

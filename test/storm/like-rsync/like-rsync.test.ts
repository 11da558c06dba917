/**
 * A random tree changes at the source and on a member. After each send the member has what `rsync -a --checksum` gives, except where the
 * manual says otherwise, and a dry run has foretold it.
 *
 * `RSYNC_SEEDS=7,100-120` runs other seeds. With an odd seed the agents are not root, and every third seed has a large tree.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test, type TestContext } from 'node:test'
import { Random } from '#src/core/lib/random.js'
import { casesOf, sampled } from '#src/core/lib/testing/sampling.js'
import { RandomEdits, removeEntry } from './random-edits.ts'
import { flagsText, randomFlags } from './random-flags.ts'
import { faultsOf, obstaclesOf } from './send-checks.ts'
import { NEEDS, NOBODY, startPair, TwinSites, type AgentPair } from './twin-sites.ts'

const SEEDS = (process.env['RSYNC_SEEDS'] ?? '1,2,3').split(',').flatMap((range) => {
  const [first = NaN, last = first] = range.split('-').map(Number)
  assert.ok(Number.isInteger(first) && last >= first, `RSYNC_SEEDS has ${range}, which is neither a number nor a range such as 100-120`)
  return Array.from({ length: last - first + 1 }, (_, index) => first + index)
})
const ROUNDS = { small: casesOf(30, 12), large: casesOf(15, 5) }
const SHOWN_STEPS = 25

async function compare(t: TestContext, pair: AgentPair, seed: number): Promise<void> {
  const random = new Random(seed)
  const sites = new TwinSites(pair, `seed-${seed}`)
  const tree = { uid: pair.uid, isLarge: seed % 3 === 0 }
  const editors = {
    source: new RandomEdits({ ...tree, top: sites.source, isSource: true }, random.fork('source')),
    member: new RandomEdits({ ...tree, top: sites.dest, isSource: false }, random.fork('member')),
  }
  const steps: string[] = []
  const edit = (side: keyof typeof editors, count: number): void => {
    for (let made = 0; made < count; made++) steps.push(`${side}: ${editors[side].edit() ?? 'nothing'}`)
  }
  editors.source.begin()
  edit('source', 25)
  let refusals = 0
  for (let round = 1; round <= ROUNDS[tree.isLarge ? 'large' : 'small']; round++) {
    edit('source', random.pick([0, 1, 2, 4, 8]))
    if (existsSync(sites.dest)) edit('member', random.pick([0, 0, 1, 2, 4]))
    const [flags, hasDryRun] = [randomFlags(random, seed % 4 < 2 ? 0.8 : 0.1), random.below(2) === 0]
    // After a refusal that the manual explains, the member clears the way and the send is repeated.
    for (;;) {
      steps.push(`round ${round}: send ${flagsText(flags)}`)
      const { faults, obstacles } = await sites.send(flags, hasDryRun, (seen) => ({
        faults: faultsOf(seen).map(({ kind, about }) => `${kind}: ${about}`),
        obstacles: seen.receipt.status === 'done' ? [] : obstaclesOf(seen),
      }))
      const repeat = `TEST_WHOLE=1 RSYNC_SEEDS=${seed} npm test -- storm --files like-rsync.test`
      if (faults.length > 0) assert.fail([...faults, 'after:', ...steps.slice(-SHOWN_STEPS), `To repeat it: ${repeat}`].join('\n'))
      if (obstacles.length === 0) break
      refusals++
      for (const path of obstacles) removeEntry(sites.dest, path)
      steps.push(`member: remove ${JSON.stringify(obstacles)}`)
    }
  }
  t.diagnostic(`seed ${seed}: ${steps.length} steps, ${refusals} refused changes of type`)
}

for (const [user, uid] of Object.entries({ root: 0, nobody: NOBODY })) {
  const seeds = SEEDS.filter((seed) => (seed % 2 === 0) === (uid === 0))
  if (seeds.length === 0) continue
  test(sampled(`agents that run as ${user} deliver what rsync would`), NEEDS, async (t) => {
    const pair = await startPair(t, uid)
    for (const seed of seeds) await compare(t, pair, seed)
  })
}

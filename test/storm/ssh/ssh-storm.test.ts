/** The storm over ssh of CI. Its seed is fixed. The release tier plays all scenes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_WHOLE, sampled } from '#src/core/lib/testing/sampling.js'
import { lackOfSshStorm, playOverSsh } from './ssh-launch.ts'

const SEED = 1
const SCENES_OF_CI = ['kills', 'releases']
const lack = lackOfSshStorm()

test(sampled('random operators, faults and planted links break no promise over ssh'), { skip: lack && `NOT RUN: ${lack}` }, async (t) => {
  const lines: string[] = []
  const code = await playOverSsh(IS_WHOLE ? { seed: SEED } : { seed: SEED, only: SCENES_OF_CI }, (text) => lines.push(text))
  assert.equal(code, 0, `${lines.join('\n')}\nRepeat it with: npm run storm -- --seed ${SEED} --ssh`)
  t.diagnostic(lines.join('\n'))
})

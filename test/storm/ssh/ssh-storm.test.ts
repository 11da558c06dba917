/** The storm over ssh of CI. Its seed is fixed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lackOfSshStorm, playOverSsh } from './ssh-launch.ts'

const SEED = 1
const lack = lackOfSshStorm()

test('random operators, faults and planted links break no promise over ssh', { skip: lack && `NOT RUN: ${lack}` }, async (t) => {
  const lines: string[] = []
  const code = await playOverSsh({ seed: SEED }, (text) => lines.push(text))
  assert.equal(code, 0, `${lines.join('\n')}\nRepeat it with: npm run storm -- --seed ${SEED} --ssh`)
  t.diagnostic(lines.join('\n'))
})

/** Shows with real hosts that each check of the storm over ssh can fire. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lackOfSshStorm, playOverSsh } from './ssh-launch.ts'

const lack = lackOfSshStorm()

test('each check of the storm over ssh finds its sabotage', { skip: lack && `NOT RUN: ${lack}` }, async () => {
  const lines: string[] = []
  assert.equal(await playOverSsh({ seed: 2, isSabotaged: true }, (text) => lines.push(text)), 0, lines.join('\n'))
})

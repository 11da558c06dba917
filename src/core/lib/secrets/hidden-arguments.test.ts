import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ARGUMENTS_VARIABLE, hiddenArguments, revealedArguments } from './hidden-arguments.ts'

test("an agent's arguments move into a variable if one of them has a secret, and come back whole", () => {
  for (const secret of [
    '--https-proxy=user:pw@proxy:3128',
    'pypi=https://dl.test/Zq3exampleTok9xW/simple',
    'notify=curl https://chat.test/post?k=1',
    'deploy=API_TOKEN=abc ./deploy',
    'deploy=curl -u ann:pw chat.test',
  ]) {
    const { args, variables } = hiddenArguments(['--seed', secret])
    assert.deepEqual([args, revealedArguments(args, variables[ARGUMENTS_VARIABLE])], [[], ['--seed', secret]])
  }
  const plain = ['--gossip-key-file', '/run/secrets/key', '--cache', 'maven=https://repo.test/maven2', '--hook', 'restart=./restart']
  assert.deepEqual(hiddenArguments(plain).args, plain)
  assert.deepEqual(revealedArguments(plain, '["--seed"]'), plain)
})

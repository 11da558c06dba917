import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Machine } from './machine.ts'
import { usersToServe } from './served-users.ts'
import { SAMPLES } from './testing/sample-configs.ts'
import { SampleMachine } from './testing/sample-machine.ts'

test('setup hands the named users to the agent, a later setup adds to them, and undo removes them', async (context) => {
  const { programs, files } = Object.values(SAMPLES)[0]!
  const machine = SampleMachine.with(context, programs, files)
  const before = machine.tree()
  const { engines } = await machine.setUp({ users: await usersToServe(machine, ['1001'], '1000') })
  await machine.setUp({ users: [1002] })
  await machine.setUp()
  assert.equal(String(await machine.read(`/etc/polycast/engines/${engines[0]!.name}.users`)), '1001\n1002\n')
  await machine.setUp({ isUndo: true })
  assert.deepEqual(machine.tree(), before)
})

test('the user who runs setup by sudo is served, and only root names others', async () => {
  const machine = Object.assign(new Machine(), { isWritable: () => true })
  assert.deepEqual(await usersToServe(machine, ['root', '1001'], '1000'), [1001, 1000])
  await assert.rejects(usersToServe(machine, ['no such user'], undefined), /usage/)
  await assert.rejects(usersToServe(new Machine('/', '/home/alice/.config'), ['1001'], undefined), /usage/)
})

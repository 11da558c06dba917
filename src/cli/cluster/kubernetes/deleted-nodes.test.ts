import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DeletedNodes } from './deleted-nodes.ts'

const member = (name: string, status: 'alive' | 'dead' | 'left', more: object = {}) => ({ name, status, isSeed: false, ...more })

test('when a node is missing from a new list, its member is due to be forgotten until the node comes back', () => {
  const nodes = new DeletedNodes()
  for (const name of ['a', 'b']) nodes.present(name)
  nodes.listed(new Set(['a']), 5)
  nodes.compare([member('a', 'dead'), member('b', 'alive')], 6)
  assert.deepEqual([...nodes.due], [['b', 5]])
  nodes.present('b')
  assert.equal(nodes.due.size, 0)
})

test('members whose node was deleted before the first list are due, except seeds, outbound and retired members', () => {
  const nodes = new DeletedNodes()
  const stay = [member('seed', 'dead', { isSeed: true }), member('laptop', 'dead', { outbound: {} }), member('retired', 'left')]
  nodes.compare([member('dead', 'dead'), member('stopped', 'left', { isStopped: true }), ...stay], 0)
  assert.deepEqual([...nodes.due.keys()], ['dead', 'stopped'])
})

test('a machine that has run without a node is left alone when it fails', () => {
  const nodes = new DeletedNodes()
  for (const status of ['alive', 'dead', 'dead'] as const) nodes.compare([member('vm', status)], 0)
  assert.equal(nodes.due.size, 0)
})

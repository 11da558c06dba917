import assert from 'node:assert/strict'
import { test } from 'node:test'
import { takeAll, waitingAt, type LockedHost } from './release-turn.ts'

function hostsFor(command: string, names: readonly string[], holders: Map<string, string>): LockedHost[] {
  return names.map((name) => ({
    name,
    tryLock: async () => {
      if (!holders.has(name)) holders.set(name, command)
      return holders.get(name) === command ? undefined : holders.get(name)
    },
    unlock: async () => {
      if (holders.get(name) === command) holders.delete(name)
    },
  }))
}

test('a command that finds one host busy holds no other while it waits, and says once for whom', async (t) => {
  const holders = new Map([['c', '01 ann@laptop']])
  const notes: string[] = []
  const tell = waitingAt('/srv/app', { note: (sentence) => notes.push(sentence) })
  let waits = 0
  const onWait = (operator: string, host: string): Error => {
    assert.deepEqual([...holders.keys()], ['c'])
    if (++waits === 2) holders.clear()
    return tell(operator, host)
  }
  await takeAll(hostsFor('02 bob@ci', ['b', 'c', 'a'], holders), onWait, t.signal)
  assert.deepEqual([holders.size, notes], [3, ['Waiting for ann@laptop, who is deploying to /srv/app on c.']])
})

test("the wait ends with the command's timeout", async () => {
  const timeout = new AbortController()
  const onWait = waitingAt('/srv/app', { note: () => timeout.abort() })
  await assert.rejects(takeAll(hostsFor('02 bob@ci', ['a'], new Map([['a', '01 ann@laptop']])), onWait, timeout.signal), {
    code: 'dest-busy',
  })
})

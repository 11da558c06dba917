import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fail, serialiseError } from '../../system/errors.ts'
import { ThreadTroubles } from './thread-troubles.ts'

test('a thread counts as blocked until it answers or exits, or until its owner exits', () => {
  const [codes, restarts]: [string[], string[]] = [[], []]
  const note = ({ logCode }: { logCode: string }): void => void codes.push(logCode)
  const log = { debug: () => undefined, info: () => undefined, warn: note, error: note }
  const troubles = new ThreadTroubles(log, (thread) => restarts.push(thread))
  const error = serialiseError(fail('disk-stalled', { path: '/mnt/a', seconds: 15 }))
  const lane = (threadId: number) => ({ name: 'lane', threadId, ownerId: 1 })
  for (const threadId of [2, 3, 4]) troubles.note({ ...lane(threadId), state: 'blocked', error })
  troubles.note({ ...lane(2), state: 'given-up', error, stack: [] })
  troubles.note({ ...lane(3), state: 'answers' })
  assert.equal(troubles.blockages.length, 2)
  troubles.note({ ...lane(2), state: 'exited' })
  assert.equal(troubles.blockages.length, 1)
  troubles.note({ name: 'data', threadId: 1, ownerId: 0, state: 'exited' })
  assert.deepEqual([troubles.blockages, restarts, new Set(codes)], [[], ['lane'], new Set(['thread-blocked', 'thread-restarted'])])
})

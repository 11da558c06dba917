import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DeliveryInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import { closingNotes } from './ssh-notes.ts'

function notesOn(name: string, problem: string): string {
  const receipt = { receivedBytes: 0, error: { code: 'hook-failed', params: { name, problem } } }
  return closingNotes({ members: [{ name: 'web1', receipt }] } as unknown as DeliveryInfo, new Map())
}

test('a failed hook is traced to its flag, and one that ran too long to --hook-timeout', () => {
  assert.match(notesOn('before-c3c2997f', 'ran longer than 60 s'), /web1: before-c3c2997f is the command of --before. --hook-timeout/)
  assert.match(notesOn('then-c3c2997f', 'exited with 1'), /is the command of --then.\n$/)
})

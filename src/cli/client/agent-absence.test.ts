import assert from 'node:assert/strict'
import test from 'node:test'
import { Absence } from './agent-absence.ts'
import type { Context } from './context.ts'
import { failure } from './failure.ts'

test('a refused connection ends a command that has had no answer, and is waited out by one that has', async () => {
  const absence = Absence.ofOrder({ note: () => undefined } as unknown as Context, { hope: '', advice: '' })
  const refused = await failure('api-unreachable', { url: 'http://127.0.0.1:1', reason: 'connection refused' })
  await assert.rejects(absence.wait(refused), refused)
  absence.end()
  await absence.wait(refused)
  assert.ok(absence.isOn)
})

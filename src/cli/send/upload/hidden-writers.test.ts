import assert from 'node:assert/strict'
import { chown, mkdir, mkdtemp, open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Context } from '../../client/context.ts'
import { hasCode } from '../../client/failure.ts'
import { refuseHiddenWriters } from './hidden-writers.ts'

const skip = (process.platform !== 'linux' || process.getuid?.() !== 0) && 'NOT RUN: it needs root on Linux'

test('if the agent runs as another user, the command refuses a file with a writer, unless that is excluded', { skip }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-writers-'))
  t.after(() => rm(folder, { recursive: true }))
  const [dataDirectory, source] = [join(folder, 'data'), join(folder, 'site')]
  await Promise.all([mkdir(dataDirectory), mkdir(source)])
  const writers = await Promise.all(['dump.sql', 'app.log'].map((name) => open(join(source, name), 'a')))
  t.after(() => Promise.all(writers.map((writer) => writer.close())))
  const api = { url: 'http://127.0.0.1:1', json: async () => ({ dataDirectory }) }
  const context = { api, interrupted: t.signal, closed: t.signal } as unknown as Context
  const order = { source, selector: 'all' }
  await refuseHiddenWriters(context, order)
  await chown(dataDirectory, 65534, 65534)
  await assert.rejects(refuseHiddenWriters(context, order), (error) => hasCode(error, 'source-open'))
  await refuseHiddenWriters(context, { ...order, exclude: ['dump.sql'] })
})

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { refuseMisreadShares } from './misread-shares.ts'

test('a shared path that begins above the source, or lists its entries, is refused', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'polycast-shares-'))
  t.after(() => rm(folder, { recursive: true }))
  const source = join(folder, 'app')
  for (const name of ['uploads', 'cache', 'cache 2']) await mkdir(join(source, name), { recursive: true })
  for (const path of ['app/uploads/', './app/uploads/', 'shared/uploads/', 'current/uploads/'])
    await assert.rejects(refuseMisreadShares(source, [path]), /Write uploads\/$/, path)
  for (const path of ['uploads logs/', 'uploads;logs/'])
    await assert.rejects(refuseMisreadShares(source, [path]), /--shared uploads --shared logs\/$/, path)
  await refuseMisreadShares(source, ['uploads/', 'tmp/cache/', 'app/logs/', 'cache 2/', 'My Files/'])
  await refuseMisreadShares('https://example.com/app', ['app/uploads/'])
  await mkdir(join(source, 'app'))
  await refuseMisreadShares(source, ['app/uploads/'])
})

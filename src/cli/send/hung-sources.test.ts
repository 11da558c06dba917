import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Mount } from '../../system/mounts/mount-table.ts'
import { hasCode } from '../client/failure.ts'
import { waitForSources } from './hung-sources.ts'

const SHARE: Mount = { device: '0:50', root: '/', point: '/nas', type: 'nfs' }

test('when the file system of a source hangs past the timeout, the error names the path', async () => {
  await assert.rejects(
    waitForSources(['/nas/app'], '1ms', () => Promise.resolve(SHARE)),
    (error: Error) => hasCode(error, 'delivery-timeout') && error.message.includes('/nas/app'),
  )
})

test('when the file system of a source returns, the order gets only the rest of the timeout', async () => {
  const answers = [SHARE]
  const { timeout } = await waitForSources(['/nas/app'], '1h', () => Promise.resolve(answers.pop()))
  assert.ok(Number.parseInt(timeout!) < 3_600_000)
})

test('a URL is not looked for on a file system', async () => {
  assert.deepEqual(await waitForSources(['https://example.org/app'], '1ms', () => Promise.resolve(SHARE)), {})
})

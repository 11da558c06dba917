import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Logger } from '../../monitoring/log.ts'
import type { AgentConfig } from '../config/options.ts'
import { readSystemFile } from '../../../system/memory/process-limits.ts'
import { logFileIn } from './background-log.ts'
import { OwnDirectory } from './own-directory.ts'

test('a retired machine stays away, and only before a reboot a start that knows the way brings it back', async (t) => {
  const dataDirectory = await mkdtemp(join(tmpdir(), 'polycast-retired-'))
  t.after(() => rm(dataDirectory, { recursive: true }))
  const log = { warn: () => undefined, info: () => undefined } as unknown as Logger
  const start = (...addresses: string[]): Promise<OwnDirectory> =>
    OwnDirectory.look({ dataDirectory, name: 'n1', tags: {}, join: addresses } as unknown as AgentConfig, log)
  const [plain, joining] = [await start(), await start('seed')]
  await plain.take()
  await plain.setRetired(true)
  assert.deepEqual([await plain.retirement(false), await plain.retirement(true)], ['passive', undefined])
  await plain.setRetired(true)
  await writeFile(logFileIn(dataDirectory), '')
  assert.deepEqual([await plain.retirement(true), await plain.retirement(false)], ['closed', 'passive'])
  assert.deepEqual([await joining.retirement(true), await plain.retirement(true)], [undefined, undefined])
  await writeFile(join(dataDirectory, 'gossip', 'retired'), 'the id of an earlier boot')
  await rm(logFileIn(dataDirectory))
  assert.deepEqual([await joining.retirement(false), await plain.retirement(true)], ['closed', 'closed'])
  // Version 0.4.0 writes only the boot's id, and promises that nothing but the option `join` brings a secured machine back.
  await writeFile(join(dataDirectory, 'gossip', 'retired'), readSystemFile('/proc/sys/kernel/random/boot_id'))
  assert.deepEqual([await plain.retirement(true), await joining.retirement(true)], ['closed', undefined])
})

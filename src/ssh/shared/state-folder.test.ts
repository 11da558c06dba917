import assert from 'node:assert/strict'
import { chownSync, mkdirSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../outputs/testing/sample-source.ts'
import { claimState } from './state-folder.ts'

const AS_ROOT = { skip: process.getuid!() !== 0 && 'NOT RUN: it needs root' }

test('root uses its folder beside a destination only if no other user can exchange it', AS_ROOT, async (t) => {
  const [cacheFolder, site] = [realpathSync(temporaryDirectory(t)), realpathSync(temporaryDirectory(t))]
  mkdirSync(join(site, '.polycast-state-0'), 0o700)
  const isBeside = async (): Promise<boolean> => {
    const state = await claimState({ name: 'web1', cacheFolder, isCleaning: false, file: { dest: join(site, 'file'), bytes: 1 } })
    await state.release(true)
    return state.dataDirectory.startsWith(site)
  }
  assert.equal(await isBeside(), true)
  chownSync(site, 4711, 4711)
  assert.equal(await isBeside(), false)
})

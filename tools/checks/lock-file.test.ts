import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import semver from 'semver'
import { readJson } from '../packaging/file-tree.ts'

const ROOT = path.join(import.meta.dirname, '../../..')

test('on the oldest Node that package.json allows, no package of the lock file makes npm warn about engines', async () => {
  const { engines } = await readJson<{ engines: { node: string } }>(path.join(ROOT, 'package.json'))
  const { packages } = await readJson<{ packages: Record<string, { engines?: { node?: string } }> }>(path.join(ROOT, 'package-lock.json'))
  const oldest = semver.minVersion(engines.node)!
  const tooNew = Object.keys(packages).filter((name) => !semver.satisfies(oldest, packages[name]!.engines?.node ?? '*'))
  assert.deepEqual(tooNew, [])
})

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { PINS } from './pinned-packages.ts'

test('each pinned version and hash matches the lock file, wherever the lock file has a hash', () => {
  const text = readFileSync(new URL('../../../../package-lock.json', import.meta.url), 'utf8')
  const { packages } = JSON.parse(text) as { packages: Record<string, { version: string; integrity?: string }> }
  for (const [name, [pinned, sha512]] of Object.entries(PINS)) {
    const { version, integrity } = packages[`node_modules/${name}`]!
    if (integrity !== undefined) assert.deepEqual([pinned, `sha512-${sha512}`], [version, integrity], name)
  }
})

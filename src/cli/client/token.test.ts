import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { readTokenFile } from './token.ts'

test('a token file gives the same token however it was saved', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-token-'))
  t.after(() => rm(directory, { recursive: true }))
  const [path, marked] = [join(directory, 'token'), '\uFEFFpca1.abc\r\n\r\n']
  const wide = (text: string): Buffer => Buffer.from(text, 'utf16le')
  for (const bytes of [Buffer.from(marked), wide(marked), wide(marked).swap16()]) {
    await writeFile(path, bytes)
    assert.equal(await readTokenFile(path), 'pca1.abc')
  }
  await writeFile(path, wide('pca1.abc'))
  await assert.rejects(readTokenFile(path), /UTF-16 without a byte-order mark/)
})

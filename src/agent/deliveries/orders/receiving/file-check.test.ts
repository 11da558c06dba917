/** The copy that the hook `check` gets. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Placing } from '../../../../outputs/placing.ts'
import { temporaryDirectory } from '../../../../outputs/testing/sample-source.ts'
import type { HookCall } from '../../releases/hooks.ts'
import { checkFile } from './file-check.ts'
import type { OrderContent } from './order-content.ts'

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }

test('a check sees the owner and the mode that the file will get, from the order or from the old file', AS_ROOT, async (t) => {
  const dataDirectory = temporaryDirectory(t)
  const dest = join(temporaryDirectory(t), 'app.env')
  const seenWith = async (placing: Placing): Promise<string | undefined> => {
    const run = async (name: string, { path }: HookCall): Promise<unknown> => {
      const { uid, mode } = await fs.promises.stat(path)
      return { name, output: `${uid} ${(mode & 0o777).toString(8)} ${fs.readFileSync(path, 'utf8')}` }
    }
    const parts = { dataDirectory, dataPlane: { content: () => Promise.resolve(undefined) }, hooks: { run } }
    const content = { parts, placing, record: { id: 'send-1' }, progress: { totalBytes: 3 }, pieces: () => [Buffer.from('new')] }
    return (await checkFile(content as unknown as OrderContent, 'test', dest, 'id')).beforeHook?.output
  }
  assert.equal(await seenWith({}), '0 644 new')
  assert.equal(await seenWith({ owner: '4321', mode: '0600' }), '4321 600 new')
  fs.writeFileSync(dest, 'old', { mode: 0o640 })
  fs.chownSync(dest, 4322, 4322)
  assert.equal(await seenWith({}), '4322 640 new')
})

test("a check finds the destination's siblings beside the copy, except for files that it may derive from it", async (t) => {
  const [dataDirectory, etc] = [temporaryDirectory(t), temporaryDirectory(t)]
  const names = ['.env', 'conf', 'conf.d', 'conf.d/site', 'conf.db', 'types']
  for (const name of names)
    if (name === 'conf.d') fs.mkdirSync(join(etc, name))
    else fs.writeFileSync(join(etc, name), name)
  const run = (name: string, { path }: HookCall): Promise<unknown> => {
    const seen = ['.env', 'conf', 'conf.d/site', 'types'].map((one) => fs.readFileSync(join(path, '..', one), 'utf8'))
    fs.writeFileSync(`${path}.db`, 'derived')
    return Promise.resolve({ name, output: seen.join() })
  }
  const parts = { dataDirectory, dataPlane: { content: () => Promise.resolve(undefined) }, hooks: { run } }
  const content = { parts, placing: {}, record: { id: 'send-1' }, progress: { totalBytes: 3 }, pieces: () => [Buffer.from('new')] }
  const { beforeHook } = await checkFile(content as unknown as OrderContent, 'test', join(etc, 'conf'), 'id')
  assert.equal(beforeHook?.output, '.env,new,conf.d/site,types')
  assert.deepEqual(
    [fs.readdirSync(etc, { recursive: true, encoding: 'utf8' }).toSorted(), fs.readFileSync(join(etc, 'conf.db'), 'utf8')],
    [names, 'conf.db'],
  )
})

/** A large file is copied to another disk while it arrives. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { until } from '../../../system/testing/test-time.ts'
import { MIN_EARLY_FILE_BYTES } from './content-output.ts'
import { fastDirectory, makeEvenSample, mountDisk, openSample, partsOf } from './testing/store-fixture.ts'

const CHUNKS = 512
const CHUNK_BYTES = MIN_EARLY_FILE_BYTES / CHUNKS

test('the staged copy becomes the file, unless the old file was changed meanwhile or the stage was stopped', async (context) => {
  const disk = mountDisk(context, 'size=1g')
  if (disk === undefined) return
  const { store } = await openSample(context, join(fastDirectory(context), 'data'))
  const dest = join(disk, 'file')
  const stagedFile = (): string | undefined =>
    fs.readdirSync(disk, { recursive: true, encoding: 'utf8' }).find((name) => name.includes('part'))
  for (const [index, event] of ['new', 'replacing', 'changed', 'stopped'].entries()) {
    const sample = makeEvenSample(Buffer.alloc(MIN_EARLY_FILE_BYTES, index + 1), CHUNK_BYTES, CHUNK_BYTES)
    const content = await store.create(sample.manifest, { name: event })
    const write = (first: number) => content.write(first, CHUNKS / 2, partsOf(sample, first, CHUNKS / 2))
    const stop = new AbortController()
    const ended = content.stageEarly(dest, { overwrite: true }, stop.signal)
    await write(0)
    await until(() => stagedFile() !== undefined)
    const { ino }: fs.Stats = fs.statSync(join(disk, stagedFile()!))
    assert.equal(fs.existsSync(dest) ? fs.readFileSync(dest)[0] : 0, index, 'the old file is untouched')
    if (event === 'changed') fs.chmodSync(dest, 0o600)
    if (event === 'stopped') stop.abort()
    await write(CHUNKS / 2)
    await content.finish()
    await Promise.all([content.output(dest, { overwrite: true }), ended])
    assert.ok(fs.readFileSync(dest).equals(sample.bytes), event)
    const found: fs.Stats = fs.statSync(dest)
    assert.deepEqual([found.ino === ino, (found.mode & 0o777) === 0o600, fs.readdirSync(disk)], [index < 2, index >= 2, ['file']], event)
  }
})

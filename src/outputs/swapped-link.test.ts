/** A directory that is swapped for a link between the check and the write must not redirect the output. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { OutputFailure } from '../system/failures.ts'
import { writeOutput } from './output.ts'
import { SampleHost, SampleSource, stagesOf, temporaryDirectory, treeOf } from './testing/sample-source.ts'

const CASES = [
  { what: 'the directory of a file', source: () => new SampleSource(Buffer.from('new')), dest: 'site/sub/f', swapped: 'site/sub' },
  { what: 'the directory around a delivered one', source: () => treeOf({ f: 'new' }), dest: 'site/sub', swapped: 'site' },
  { what: 'a delivered directory', source: () => treeOf({ 'sub/f': 'new' }), dest: 'site', swapped: 'site' },
  { what: 'a directory within a delivered one', source: () => treeOf({ 'sub/f': 'new' }), dest: 'site', swapped: 'site/sub' },
]

for (const { what, source, dest, swapped } of CASES) {
  test(`nothing is written outside of the roots when ${what} becomes a link meanwhile`, async (context) => {
    const [root, outside] = [temporaryDirectory(context), temporaryDirectory(context)]
    for (const top of [root, outside]) {
      fs.mkdirSync(join(top, 'site/sub'), { recursive: true })
      fs.writeFileSync(join(top, 'site/sub/f'), 'before')
    }
    const host = new SampleHost(temporaryDirectory(context))
    // `begin` is called after the checks and before anything is written.
    host.begin = () => {
      if (!fs.existsSync(join(root, 'moved'))) {
        fs.renameSync(join(root, swapped), join(root, 'moved'))
        fs.symlinkSync(join(outside, swapped), join(root, swapped))
      }
      return Promise.resolve()
    }
    await writeOutput(source(), join(root, dest), { overwrite: true, roots: [root] }, host).catch((error: unknown) => {
      assert.ok(error instanceof OutputFailure, String(error))
    })
    assert.ok(fs.existsSync(join(root, 'moved')), 'it was swapped')
    assert.deepEqual(fs.readdirSync(outside, { recursive: true, encoding: 'utf8' }).toSorted(), ['site', 'site/sub', 'site/sub/f'])
    assert.equal(fs.readFileSync(join(outside, 'site/sub/f'), 'utf8'), 'before')
  })
}

const AS_ROOT = { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }

const treeOfMany = (count: number): SampleSource =>
  treeOf(Object.fromEntries(Array.from({ length: count }, (_, at) => [`sub/${at}`, 'new'])))

for (const [what, source] of [
  ['a few files', () => treeOfMany(40)],
  ['many files', () => treeOfMany(100)],
] as const) {
  test(`nothing is written or given away elsewhere when the stage of ${what} becomes a link`, AS_ROOT, async (context) => {
    const [root, outside] = [temporaryDirectory(context), temporaryDirectory(context)]
    fs.mkdirSync(join(outside, 'site/sub'), { recursive: true })
    const [content, host] = [source(), new SampleHost(temporaryDirectory(context))]
    const read = content.readBytes.bind(content)
    // The bytes of the files are read once the staged directories exist.
    content.readBytes = (...range) => {
      const [stage] = stagesOf(host)
      if (stage !== undefined && !fs.existsSync(join(root, 'moved'))) {
        fs.renameSync(stage, join(root, 'moved'))
        fs.symlinkSync(outside, stage)
      }
      return read(...range)
    }
    await writeOutput(content, join(root, 'site'), { overwrite: true, roots: ['/'], placing: { owner: '4321' } }, host).catch(
      (error: unknown) => {
        assert.ok(error instanceof OutputFailure, String(error))
      },
    )
    assert.ok(fs.existsSync(join(root, 'moved')), 'it was swapped')
    assert.deepEqual(fs.readdirSync(outside, { recursive: true, encoding: 'utf8' }).toSorted(), ['site', 'site/sub'])
    assert.equal(fs.statSync(join(outside, 'site/sub')).uid, 0)
  })
}

test("a hard link that takes the name of a kept file meanwhile does not get that file's new owner", AS_ROOT, async (context) => {
  const [root, host] = [temporaryDirectory(context), new SampleHost(temporaryDirectory(context))]
  const [secret, kept] = [join(root, 'secret'), join(root, 'site/kept')]
  fs.writeFileSync(secret, 'secret')
  await writeOutput(treeOf({ kept: 'same' }), join(root, 'site'), {}, host)
  host.begin = (paths) => {
    if (fs.statSync(secret).nlink === 1 && paths.some((path) => !path.includes('lock')) && !fs.existsSync(join(root, 'moved'))) {
      fs.renameSync(kept, join(root, 'moved'))
      fs.linkSync(secret, kept)
    }
    return Promise.resolve()
  }
  await writeOutput(treeOf({ kept: 'same', more: '' }), join(root, 'site'), { overwrite: true, placing: { owner: '4321' } }, host)
  assert.ok(fs.existsSync(join(root, 'moved')), 'it was swapped')
  assert.deepEqual([fs.statSync(secret).uid, fs.readFileSync(kept, 'utf8')], [0, 'same'])
})

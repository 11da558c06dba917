/** A directory that is swapped for a link between the check and the write must not redirect the output. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { OutputFailure } from './failures.ts'
import { writeOutput } from './output.ts'
import { SampleHost, SampleSource, temporaryDirectory, treeOf } from './testing/sample-source.ts'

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

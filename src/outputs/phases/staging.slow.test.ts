/** Other programs remove or change the files in a stage, as cleaners and import jobs do. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { MIN_BATCH_ENTRIES } from '../disk/file-batches.ts'
import { isDisturbed } from '../../system/failures.ts'
import type { OutputSource } from '../output-source.ts'
import { writeOutput } from '../output.ts'
import type { Placing } from '../placing.ts'
import { koffi } from '../testing/attributes.ts'
import { SampleHost, SampleSource, stagesOf, temporaryDirectory, treeOf, type Files } from '../testing/sample-source.ts'
import { Staging } from './staging.ts'

function filesOf(text: string, count: number): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [`day/${index}.csv`, `${text} ${index}`]))
}

function pathsIn(directory: string): string[] {
  return fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((path) => join(directory, path))
}

/** `disturb` gets the staged files after the record is begun, which is the last moment before they are looked at. */
function makeBed(context: TestContext, disturb: (files: string[], stage: string) => void) {
  const [site, host] = [join(temporaryDirectory(context), 'site'), new SampleHost(temporaryDirectory(context))]
  const deliver = (files: Files | SampleSource, placing: Placing = {}) =>
    writeOutput(files instanceof SampleSource ? files : treeOf(files), site, { overwrite: true, placing }, host)
  const write = host.records.write.bind(host.records)
  const bed = { site, host, deliver, tries: 0, disturbedTries: 0 }
  host.records.write = async (dest, head, ...rest) => {
    await write(dest, head, ...rest)
    if (!head.isBegun || bed.tries++ >= bed.disturbedTries) return
    const [stage = ''] = stagesOf(host)
    disturb(
      pathsIn(stage).filter((path) => fs.statSync(path).isFile()),
      stage,
    )
  }
  return bed
}

const DISTURBANCES: Record<string, (files: string[], stage: string) => void> = {
  'removes a file': ([file]) => fs.rmSync(file!),
  'empties a file': ([file]) => fs.truncateSync(file!),
  'overwrites a file at the same length': ([file]) => {
    fs.writeFileSync(file!, 'x', { flag: 'r+' })
    fs.utimesSync(file!, 1, 1)
  },
  'removes the stage': (_, stage) => fs.rmSync(stage, { recursive: true }),
}

for (const [what, disturb] of Object.entries(DISTURBANCES)) {
  test(`the files are staged again if another program ${what}, and the output fails if it always does`, async (context) => {
    for (const [count, placing] of [
      [2, {}],
      [MIN_BATCH_ENTRIES, {}],
      [2, { replace: true }],
    ] as const) {
      const bed = makeBed(context, disturb)
      const texts = (): Files =>
        Object.fromEntries(Object.keys(filesOf('', count)).map((path) => [path, fs.readFileSync(join(bed.site, path), 'utf8')]))
      for (const version of ['first', 'second']) {
        Object.assign(bed, { tries: 0, disturbedTries: 1 })
        const { files } = await bed.deliver(filesOf(version, count), placing)
        assert.deepEqual([texts(), files.written, files.changedHere, bed.tries], [filesOf(version, count), count, 0, 2])
      }
      bed.disturbedTries = Infinity
      await assert.rejects(bed.deliver(filesOf('third', count), placing), isDisturbed)
      assert.deepEqual([texts(), [...bed.host.asides], pathsIn(bed.site).length], [filesOf('second', count), [], count + 1])
    }
  })
}

test('a file removed between the last check and the rename is written again, but one removed after the rename is not', async (context) => {
  const checkPlaced = Reflect.get(Staging.prototype, 'checkPlaced')
  const mocked = context.mock.method(Staging.prototype, 'checkPlaced')
  for (const [offsetMs, expected] of [
    [-5000, ['0.csv', '1.csv']],
    [5000, ['1.csv']],
  ] as const) {
    const bed = makeBed(context, () => undefined)
    for (const placing of [{}, { replace: true }]) {
      mocked.mock.mockImplementationOnce(function (this: Staging) {
        const removedAt = new Date(fs.statSync(stagesOf(bed.host)[0]!).mtimeMs + offsetMs)
        fs.rmSync(join(bed.site, 'day/0.csv'))
        fs.utimesSync(join(bed.site, 'day'), removedAt, removedAt)
        return checkPlaced.call(this)
      })
      await bed.deliver(filesOf(JSON.stringify(placing), 2), placing)
      assert.deepEqual([fs.readdirSync(join(bed.site, 'day')), [...bed.host.asides]], [expected, []])
    }
  }
})

test('a replaced directory comes back if the new one loses a file just before each swap', async (context) => {
  if (koffi === undefined) return context.skip('NOT TESTED: there is no koffi')
  const bed = makeBed(context, () => undefined)
  await bed.deliver(filesOf('first', 2))
  const check = Reflect.get(Staging.prototype, 'check')
  context.mock.method(Staging.prototype, 'check', async function (this: Staging, warn: () => void) {
    await check.call(this, warn)
    const day = join(stagesOf(bed.host)[0]!, 'site/day')
    fs.rmSync(join(day, '0.csv'))
    fs.utimesSync(day, 1, 1)
  })
  await assert.rejects(bed.deliver(filesOf('second', 2), { replace: true }), isDisturbed)
  const texts = fs.readdirSync(join(bed.site, 'day')).map((name) => fs.readFileSync(join(bed.site, 'day', name), 'utf8'))
  assert.deepEqual([texts, [...bed.host.asides], fs.readdirSync(join(bed.site, '..'))], [['first 0', 'first 1'], [], ['site']])
})

test('when only the mtime of a staged file has changed, the file is still used', async (context) => {
  const bed = makeBed(context, ([file]) => fs.utimesSync(file!, 1, 1))
  bed.disturbedTries = 1
  await bed.deliver(filesOf('first', 2))
  assert.equal(bed.tries, 1)
})

test('staged files have temporary names while they are written, and a stage that is removed meanwhile is made again', async (context) => {
  const bed = makeBed(context, () => undefined)
  const source = treeOf({ 'a.csv': Buffer.alloc(5_000_000, 'a'), 'b/c.csv': Buffer.alloc(5_000_000, 'c') })
  let reads = 0
  source.onRead = () => {
    const [stage = ''] = stagesOf(bed.host)
    assert.deepEqual(fs.existsSync(stage) ? pathsIn(stage).filter((path) => path.endsWith('.csv')) : [], [])
    if (reads++ === 0) fs.rmSync(stage, { recursive: true })
  }
  await bed.deliver(source)
  assert.deepEqual(
    ['a.csv', 'b/c.csv'].map((path) => fs.statSync(join(bed.site, path)).size),
    [5_000_000, 5_000_000],
  )
})

test('when a cleaner removes the empty file that a moved file should inherit from, the file is copied instead', async (context) => {
  const bed = makeBed(context, () => undefined)
  const source = new SampleSource(Buffer.from('new'))
  const giveTo: OutputSource['giveTo'] = async (_path, _replaces, prepare) => {
    if (bed.tries++ > 0) return false
    fs.rmSync(stagesOf(bed.host)[0]!, { recursive: true })
    await using file = await fs.promises.open(join(temporaryDirectory(context), 'data'), 'w')
    await prepare(file.fd)
    return false
  }
  await bed.deliver(Object.assign(source, { giveTo }))
  assert.equal(fs.readFileSync(bed.site, 'utf8'), 'new')
})

test('the host durably knows each stage before it exists, and forgets it only when it is gone', async (context) => {
  const bed = makeBed(context, () => undefined)
  await bed.deliver({ 'a/1': 'v1', 'b/1': 'v1' })
  const calls: unknown[] = []
  Object.assign(bed.host, {
    begin: async (paths: string[], isDurable: boolean) => void calls.push(['begin', paths.map((path) => fs.existsSync(path)), isDurable]),
    end: async (paths: string[]) => void calls.push(['end', paths.map((path) => fs.existsSync(path))]),
  })
  await bed.deliver({ 'a/1': 'v2', 'b/1': 'v2' })
  assert.deepEqual(calls, [
    ['begin', [false, false], true],
    ['end', [false, false]],
  ])
})

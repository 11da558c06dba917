import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { readSnapshot } from '../../../core/gossip/serf/snapshot.ts'
import { withEachFlip } from '../../../system/testing/rot.ts'
import { givenIn, isOfCluster, nextGeneration, SnapshotFile } from './snapshot-file.ts'

const MARK = { cluster: 'main', join: ['seed1', 'seed2'] }

function directoryFor(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'polycast-snapshot-'))
  t.after(() => rmSync(directory, { recursive: true }))
  return directory
}

test('appended lines are read back, except a truncated one', (t) => {
  const path = join(directoryFor(t), 'gossip', 'snapshot')
  const file = new SnapshotFile(path, MARK, assert.fail)
  assert.deepEqual(file.read(), [])
  file.append(['alive: a 10.0.0.1:7946'], () => ['alive: a 10.0.0.1:7946'])
  file.append(['clock: 3'], () => assert.fail('it is short yet'))
  file.close()
  appendFileSync(path, 'alive: b 10.0.0.2:79')
  const again = new SnapshotFile(path, MARK, assert.fail)
  assert.deepEqual(again.read().slice(1), ['alive: a 10.0.0.1:7946', 'clock: 3'])
})

test('when the cluster name or all join addresses have changed, the snapshot belongs to another cluster', (t) => {
  const path = join(directoryFor(t), 'snapshot')
  const file = new SnapshotFile(path, MARK, assert.fail)
  file.rewrite(['alive: a 10.0.0.1:7946'])
  const lines = file.read()
  file.close()
  for (const [mark, expected] of [
    [{ cluster: 'main', join: ['seed3', 'seed1'] }, true],
    [{ cluster: 'main', join: [] }, true],
    [{ cluster: 'main', join: ['seed3'] }, false],
    [{ cluster: 'other', join: [] }, false],
  ] as const)
    assert.equal(isOfCluster(lines, mark), expected, JSON.stringify(mark))
  for (const others of [[], ['alive: a 10.0.0.1:7946'], ['# cluster: {', 'clock: 1'], ['# by hand']]) assert.ok(isOfCluster(others, MARK))
})

test('the file is rewritten when it has grown, and stays short', (t) => {
  const path = join(directoryFor(t), 'snapshot')
  const file = new SnapshotFile(path, MARK, assert.fail)
  for (let i = 0; i < 20_000; i++) file.append([`clock: ${i} ${'x'.repeat(50)}`], () => [`clock: ${i}`])
  file.close()
  assert.ok(statSync(path).size < 300 * 1024)
  assert.match(new SnapshotFile(path, MARK, assert.fail).read().at(-1)!, /^clock: 19999 /)
})

test('when the file cannot be written, the error is reported and nothing is thrown', (t) => {
  const directory = directoryFor(t)
  mkdirSync(join(directory, 'snapshot'))
  const errors: Error[] = []
  const file = new SnapshotFile(join(directory, 'snapshot'), MARK, (error) => errors.push(error))
  assert.deepEqual(file.read(), [])
  file.append(['clock: 1'], () => [])
  file.append(['clock: 2'], () => [])
  assert.equal(errors.length, 3)
})

test('each start has a higher generation, even if the file is damaged or the clock was set back', (t) => {
  const path = join(directoryFor(t), 'gossip', 'generation')
  assert.equal(nextGeneration(path, 5000, assert.fail), 5000)
  assert.equal(nextGeneration(path, 5000, assert.fail), 5001)
  assert.equal(nextGeneration(path, 1, assert.fail), 5002, 'the clock was set back')
  writeFileSync(path, 'rubbish')
  assert.equal(nextGeneration(path, 6000, assert.fail), 6000)
  assert.equal(readFileSync(path, 'utf8'), '6000')
})

test('addresses to join stay in the file when it is rewritten, and count until the node leaves', (t) => {
  const file = new SnapshotFile(join(directoryFor(t), 'snapshot'), MARK, assert.fail)
  file.keep(['seed.example.test'], [])
  file.rewrite(['clock: 3'])
  assert.deepEqual(givenIn(file.read()), ['seed.example.test'])
  file.append(['leave'], () => [])
  file.close()
  assert.deepEqual(givenIn(file.read()), [])
})

test('a changed bit anywhere invents no member, address or time, and a file without checksums is read whole', (t) => {
  const path = join(directoryFor(t), 'snapshot')
  const lines = ['alive: n4 10.0.0.4:7946', 'alive: n6 10.0.0.6:7946', 'event-clock: 1000']
  const file = new SnapshotFile(path, MARK, assert.fail)
  file.rewrite(lines.slice(0, 2))
  file.append(lines.slice(2), assert.fail)
  file.close()
  const whole = readSnapshot(lines, false)
  for (const [bytes, at] of withEachFlip(readFileSync(path))) {
    writeFileSync(path, bytes)
    const { alive, eventTime } = readSnapshot(file.read(), false)
    for (const [name, endpoint] of alive) assert.deepEqual(endpoint, whole.alive.get(name), `at ${at}`)
    assert.ok([0, 1000].includes(eventTime), `at ${at}`)
  }
  writeFileSync(path, `${lines.join('\n')}\n`)
  assert.deepEqual(file.read(), lines)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { summaryOf, type FinishedPart } from './summary.ts'

const MINUTE = 60_000

function finished(name: string, changes: Partial<FinishedPart> = {}): FinishedPart {
  return { name, passed: 1, failed: 0, skipped: 0, beganAt: 0, endedAt: MINUTE, ...changes }
}

test('the summary has the ten slowest files, the minutes of each tier that ran, and the sum as its last line', () => {
  const files = Array.from({ length: 12 }, (_, index) => ({ file: `test/faults/${index}.test.ts`, wallMs: 1000 * index, cpuMs: 10_000 }))
  const results = [
    finished('types'),
    finished('pure', { passed: 5, beganAt: MINUTE / 2, endedAt: 2 * MINUTE }),
    finished('faults', { skipped: 2, beganAt: 2 * MINUTE, endedAt: 5 * MINUTE, files }),
  ]
  const summary = summaryOf(results, ['release'], 5.5 * MINUTE)
  assert.deepEqual(summary.match(/\d+(?=\.test\.ts)/g)?.map(Number), [11, 10, 9, 8, 7, 6, 5, 4, 3, 2])
  assert.match(summary, /\n +2\.0 +0\.0 +quick +6 passed.*\n +3\.0 +2\.0 +faults +1 passed, 0 failed, 2 skipped\n +5\.5 +in all/)
  assert.match(summary, /!! NOT RUN: release\..*\n7 passed, 0 failed, 2 skipped\n$/)
})

test("a file is named when its CPU time is above its tier's limit, however long it has waited", () => {
  const files = [
    { file: 'src/waits.test.ts', wallMs: 10 * MINUTE, cpuMs: 100 },
    { file: 'src/computes.test.ts', wallMs: 20_000, cpuMs: 20_000 },
  ]
  const warnings = (part: string): string[] => summaryOf([finished(part, { files })], [], MINUTE).match(/^!!.*/gm) ?? []
  assert.match(warnings('pure').join('\n'), /^!! OUTGROWN, pure: src\/computes\.test\.ts took 20\.0 s of CPU.*\.slow\.test\.ts\.$/)
  assert.deepEqual(warnings('slow-pure'), [])
})

/** The calls about records: the vectors of their specification, and calls that are damaged at random. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import test from 'node:test'
import type { z } from 'zod'
import { Random } from '../../../core/lib/random.ts'
import { isPolycastError } from '../../../system/errors.ts'
import * as messages from './record-messages.ts'
import { bucketOf } from './record-store.ts'
import { RecordBed } from './testing/record-bed.ts'

const SCHEMAS: Readonly<Record<string, readonly [z.ZodType, z.ZodType]>> = {
  'records.write': [messages.RECORDS_WRITE.params, messages.RECORDS_WRITE.result],
  'records.read': [messages.RECORDS_READ.params, messages.RECORDS_READ.result],
  'records.copy': [messages.RECORDS_COPY.params, messages.RECORDS_COPY.result],
  'records.sums': [messages.RECORDS_SUMS.params, messages.RECORDS_SUMS.result],
  'records.compare': [messages.RECORDS_COMPARE.params, messages.RECORDS_COMPARE.result],
}
const ODD = [null, -1, 0.5, 2 ** 53 - 1, 1e308, '', '/', '__proto__', 'constructor/x', '\ud800', 'x'.repeat(2000), [], {}, true, undefined]

const specification = await readFile(new URL('../../../../docs/specs/17-records.md', import.meta.url), 'utf8')
const VECTORS = [...specification.matchAll(/^(records\.\w+)( answers)? +([[{].*)$/gm)].map(([, method, answers, text]) => ({
  method: method!,
  isAnswer: answers !== undefined,
  message: JSON.parse(text!) as unknown,
}))

test('the vectors of the specification are understood, and a replica answers the first as specified', async (t) => {
  for (const { method, isAnswer, message } of VECTORS) assert.deepEqual(SCHEMAS[method]![Number(isAnswer)]!.parse(message), message)
  const bed = await RecordBed.open(t, ['s1', 's2', 's3', 's4', 's5'])
  const [call, answer] = VECTORS
  assert.deepEqual(await bed.node('s1').call(bed.node('s2').address, call!.method, call!.message, { timeoutMs: 1 }), answer!.message)
  const replicas = bed.of('s1').replicas.of('source/a')
  const sentence = `is in bucket ${bucketOf('source/a')}, and its replicas among the seeds s1 to s5 are ${replicas.map(({ name }) => name).join(', ')}.`
  assert.ok(specification.includes(sentence), sentence)
})

test('damaged calls are refused or accepted, and the replicas keep running', async (t) => {
  const bed = await RecordBed.open(t, ['s1', 's2'])
  const random = new Random(17)
  const damaged = (value: unknown): unknown => {
    if (random.below(12) === 0) return ODD[random.below(ODD.length)]
    if (Array.isArray(value)) return value.map(damaged)
    if (typeof value !== 'object' || value === null) return value
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, damaged(inner)]))
  }
  const calls = VECTORS.filter(({ isAnswer }) => !isAnswer)
  await Promise.all(
    Array.from({ length: 2000 }, async (_, index) => {
      const { method, message } = calls[index % calls.length]!
      const answered = bed.node('s1').call(bed.node('s2').address, method, damaged(message) ?? null, { timeoutMs: 1 })
      await answered.then(
        (answer) => SCHEMAS[method]![1].parse(answer),
        (error: unknown) => assert.ok(isPolycastError(error, 'bad-request'), String(error)),
      )
    }),
  )
  bed.crash('s2')
  await bed.start('s2')
  await bed.pass(2)
  assert.equal((await bed.of('s1').write('source/new', [{ key: 'k', value: 1 }])).by.length, 2)
  await bed.of('s2').repair()
  await bed.of('s1').repair()
  bed.cluster.calls.length = 0
  await bed.of('s1').repair()
  assert.deepEqual(bed.cluster.calls, ['s1>s2 records.compare'], 'the two are level')
})

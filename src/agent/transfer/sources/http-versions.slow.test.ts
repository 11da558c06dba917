/** Under any faults, a source whose content changes yields one of its versions or an error. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../../core/lib/random.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { createHttpSource } from './http-source.ts'
import { readAll, testBytes } from './testing/source-conformance.ts'
import { answer, serve, UnrulyServer, type Handler, type Served } from './testing/unruly-server.ts'

const RUNS = 200

/** A source made from a seed: two versions, the second from some request on, and random faults in each answer. */
function unruly(random: Random, versions: readonly Uint8Array[]): Handler {
  const pick = <T>(...values: T[]): T => values[random.below(values.length)]!
  const tag = pick('strong', 'weak', 'none')
  const changesAt = pick(2, 3, 4, 99)
  const habits: Partial<Served> = {
    knowsRange: pick(true, true, false),
    honoursIfRange: pick(true, true, false),
    ...pick<Partial<Served>>({}, { announced: 'none' }),
  }
  return (request, response, count) => {
    if (random.below(8) === 0) return answer(pick(429, 500, 503))(request, response, count)
    const version = count < changesAt ? 0 : 1
    const bytes = versions[version]!
    // Mirrors may have their own ETags for the same bytes.
    const name = `"${version}${pick('', '', 'mirror')}"`
    serve({
      ...habits,
      bytes,
      ...(tag === 'none' ? {} : { etag: tag === 'weak' ? `W/${name}` : name }),
      ...(random.below(3) === 0 ? {} : { cutAt: random.below(bytes.length + 1), ending: pick('reset', 'close') }),
    })(request, response, count)
  }
}

test(`${RUNS} sources that change, break off and lie`, async (t) => {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  const ends = { whole: 0, failed: 0 }
  for (let seed = 0; seed < RUNS; seed++) {
    const random = new Random(`source ${seed}`)
    const first = testBytes(20_000)
    const second = Uint8Array.from(first)
    // Some changes begin at the first byte, others late.
    for (let at = random.below(2) * 15_000; at < second.length; at++) second[at]! ^= 0xff
    server.on(`/${seed}`, unruly(random, [first, second]))
    const source = createHttpSource(server.url(`/${seed}`), { retries: 4, retryPauseMs: 1, longestPauseMs: 1 })
    try {
      const got = Buffer.from(await readAll(source))
      assert.ok(
        [first, second].some((version) => got.equals(version)),
        `seed ${seed}: ${got.length} bytes that are no version`,
      )
      ends.whole++
    } catch (error) {
      if (!isPolycastError(error)) throw error
      assert.match(error.code, /^source-/, `seed ${seed}`)
      ends.failed++
    }
  }
  assert.ok(ends.whole > RUNS / 3 && ends.failed > RUNS / 30, JSON.stringify(ends))
})

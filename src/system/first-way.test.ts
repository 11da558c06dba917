import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { firstWay } from './first-way.ts'

/** A head start that never ends within a test. */
const NEVER_MS = 3_600_000

/** A way that the test ends by hand. */
class Way {
  signal: AbortSignal | undefined
  succeed: (result: string) => void = () => assert.fail('the way has not begun')
  readonly #onBegin: () => void

  constructor(onBegin: () => void = () => undefined) {
    this.#onBegin = onBegin
  }

  readonly begin = (signal: AbortSignal): Promise<string> =>
    new Promise((resolve) => {
      this.signal = signal
      this.succeed = resolve
      this.#onBegin()
    })
}

function run(ways: Parameters<typeof firstWay<string>>[0], headStartMs: number, signal = new AbortController().signal) {
  const discarded: string[] = []
  return { discarded, result: firstWay(ways, { headStartMs, signal, discard: (late) => discarded.push(late) }) }
}

const failing = (message: string) => (): Promise<string> => Promise.reject(new Error(message))

test('when a way fails, the next begins at once, and none begins after a success', async () => {
  const last = new Way()
  assert.equal(await run([failing('refused'), () => Promise.resolve('second'), last.begin], NEVER_MS).result, 'second')
  assert.equal(last.signal, undefined)
})

test('when the next way overtakes a slow way, the slow way is aborted and its late result is discarded', async () => {
  const slow = new Way()
  const fast: Way = new Way(() => fast.succeed('fast'))
  const { result, discarded } = run([slow.begin, fast.begin], 1)
  assert.equal(await result, 'fast')
  assert.deepEqual([slow.signal?.aborted, fast.signal?.aborted], [true, false])
  slow.succeed('slow')
  await setImmediate()
  assert.deepEqual(discarded, ['slow'])
})

test('a slow way still wins after the later ones have failed', async () => {
  const slow = new Way()
  const second = (): Promise<string> => {
    void setImmediate().then(() => slow.succeed('slow'))
    return failing('refused')()
  }
  assert.equal(await run([slow.begin, second], 1).result, 'slow')
})

test('if all ways fail, the error has each message once', async () => {
  await assert.rejects(run(['refused', 'silent', 'refused'].map(failing), NEVER_MS).result, { message: 'refused; silent' })
  await assert.rejects(run([], NEVER_MS).result, { message: 'there is no way to try' })
})

test("the caller's abort ends the running way, begins no other, and discards a late result", async () => {
  const [first, second, caller] = [new Way(), new Way(), new AbortController()]
  const { result, discarded } = run([first.begin, second.begin], NEVER_MS, caller.signal)
  caller.abort(new Error('given up'))
  first.succeed('late')
  await assert.rejects(result, { message: 'given up' })
  assert.deepEqual([first.signal?.aborted, second.signal, discarded], [true, undefined, ['late']])
})

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../outputs/testing/sample-source.ts'
import { runClient, type ClientResult, type ClientRun } from './engine-client.ts'

const LONG_MS = 600_000
const PIECE = new Uint8Array(64 * 1024)

function run(script: string, more: Partial<ClientRun> = {}, ...args: readonly string[]): Promise<ClientResult> {
  return runClient(['sh', '-c', script, 'sh', ...args], { silenceMs: LONG_MS, signal: undefined, ...more })
}

/** An input without an end. `closed` resolves when its reader has left. */
function endless(): { input: AsyncIterable<Uint8Array>; closed: Promise<void> } {
  const { promise: closed, resolve: close } = Promise.withResolvers<void>()
  async function* input(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield PIECE
    } finally {
      close?.()
    }
  }
  return { input: input(), closed }
}

test('a client gets all its input, and its arguments are not interpreted by a shell', async () => {
  async function* input(): AsyncGenerator<Uint8Array> {
    for (let count = 0; count < 20; count++) yield PIECE
  }
  assert.deepEqual(await run('wc -c; echo "$1"', { input: input() }, 'a b;$c'), { output: `${20 * PIECE.length}\na b;$c\n` })
})

test('a client that fails, dies or is not there gives its reason, and its input is closed', async () => {
  const cases = {
    'echo one >&2; echo "no space." >&2; exit 1': 'one; no space',
    'exit 3': 'sh has ended with code 3',
    'kill -9 $$': 'sh was ended by SIGKILL',
  }
  for (const [script, error] of Object.entries(cases)) {
    const { input, closed } = endless()
    assert.deepEqual(await run(script, { input }), { output: '', error })
    await closed
  }
  const { input } = endless()
  assert.match((await runClient(['/no/program'], { input, silenceMs: LONG_MS, signal: undefined })).error ?? '', /cannot be run \(ENOENT\)/)
})

test('a client that hangs is ended, whether it stops reading or never answers', async () => {
  const { input, closed } = endless()
  for (const more of [{}, { input }]) assert.equal((await run('exec sleep 600', { ...more, silenceMs: 20 })).isHung, true)
  await closed
})

test('when the input fails, its error is thrown and the client never sees end-of-file on the partial input', async (t) => {
  const file = join(temporaryDirectory(t), 'state')
  const failure = new Error('a blob is gone')
  async function* input(): AsyncGenerator<Uint8Array> {
    // This is more than the pipe holds, so the client has begun to read before the input fails.
    for (let count = 0; count < 8; count++) yield PIECE
    throw failure
  }
  await assert.rejects(run('echo reading > "$1"; while read -r _; do :; done; echo whole > "$1"', { input: input() }, file), failure)
  assert.equal(readFileSync(file, 'utf8'), 'reading\n')
})

test('a signal ends the client, also while the input is silent', async () => {
  const ending = new AbortController()
  const reason = new Error('cancelled')
  async function* input(): AsyncGenerator<Uint8Array> {
    yield PIECE
    ending.abort(reason)
    await new Promise(() => undefined)
  }
  await assert.rejects(run('exec cat > /dev/null', { input: input(), signal: ending.signal }), reason)
})

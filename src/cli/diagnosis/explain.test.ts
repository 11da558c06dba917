import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { explainCode } from './explain.ts'

async function printed(t: TestContext, code: string, json = false): Promise<string> {
  const write = process.stdout.write.bind(process.stdout)
  let text = ''
  // The test runner's own reports are bytes, and must get through.
  const mocked = t.mock.method(process.stdout, 'write', (piece: string | Uint8Array) =>
    typeof piece === 'string' ? (text += piece) !== '' : write(piece),
  )
  try {
    assert.equal(await explainCode(code, { json }), 0)
  } finally {
    mocked.mock.restore()
  }
  return text
}

test('a log code is explained, also as it is pasted from a line', async (t) => {
  const text = await printed(t, 'udp-blocked')
  assert.match(
    text,
    /^udp-blocked: a warning in the log\n\nA member .*\n\nTo do: Open UDP .*\nMore: {2}docs\/operating\/network\.md#ports\n$/,
  )
  for (const pasted of ['logCode=udp-blocked', '"logCode":"udp-blocked",', ' UDP_BLOCKED\r']) assert.equal(await printed(t, pasted), text)
})

test("an error's code is explained without the braces of its template", async (t) => {
  assert.deepEqual(JSON.parse(await printed(t, 'source-not-found', true)), {
    code: 'source-not-found',
    kind: 'error',
    meaning: 'The source URL does not exist (STATUS).',
    advice: 'Check the URL; open it with curl on the machine that downloads it.',
    page: 'docs/reference/errors.md#source-not-found',
  })
  assert.match(await printed(t, 'order-refused'), /To do: Follow the advice that came with the error/)
})

test('an unknown code is refused, with the nearest one', async () => {
  await assert.rejects(explainCode('udp-blokced', {}), /There is no code "udp-blokced"\. Did you mean udp-blocked\?/)
  for (const code of ['', 'constructor', '__proto__']) await assert.rejects(explainCode(code, {}), /There is no code/)
})

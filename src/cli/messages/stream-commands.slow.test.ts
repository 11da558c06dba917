/** `stream send` and `stream play` as processes, with a proxy between them and the agent. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type TestContext } from 'node:test'
import { sampleSound } from '../../core/live/testing/sample-sound.ts'
import { END_PACKET, END_PACKET_HEADER, GAP_PACKET } from '../../core/live/ts-packets.ts'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { run, start } = await import('../testing/test-cli.ts')

type Handler = (request: IncomingMessage, response: ServerResponse) => void

async function serve(t: TestContext, handler: Handler): Promise<{ port: number }> {
  const server = createServer(handler)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return server.address() as AddressInfo
}

function passOn({ port }: { port: number }, request: IncomingMessage, response: ServerResponse): void {
  const { method, url: path, headers } = request
  const upstream = httpRequest({ host: '127.0.0.1', port, method, path, headers, agent: false }, (answer) =>
    answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
  )
  request.pipe(upstream.on('error', () => response.destroy()))
  response.on('close', () => upstream.destroy())
}

test('a file of which a proxy has dropped a part does not count as sent', async (all) => {
  const api = await TestApi.open(all, ['n1'])
  const outcomes = [
    [413, /^polycast: The proxy at .* over the proxy's limit \(HTTP 413\).\n.*client_max_body_size/],
    [403, /^polycast: The proxy at .* has refused the request: HTTP 403/],
    [502, /is back.\npolycast: The stream may lack a part of its input.*HTTP 502/],
  ] as const
  for (const [status, words] of outcomes) {
    await all.test(`HTTP ${status}`, async (t) => {
      let puts = 0
      const proxy = await serve(t, (request, response) => {
        if (request.method === 'PUT' && ++puts === 1) request.once('data', () => response.writeHead(status).end('<html>'))
        // The rest of the file gets the agent's kind of answer at once, so that the test need not wait while it plays.
        else if (request.method === 'PUT') response.end('{"name":"film","bytes":188,"durationMs":1}')
        else passOn(api, request, response)
      })
      const { code, stderr } = await run(
        proxy,
        'stream',
        'send',
        'film',
        await api.bed.file('film.ts', Buffer.from(sampleSound(0, 10_000))),
      )
      assert.equal(code, 1, stderr)
      assert.match(stderr, words)
    })
  }
})

test('a recording that a proxy ends as if it were whole goes on with the next byte', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  const sound = Buffer.from(sampleSound(0, 100))
  const source = httpRequest({ host: '127.0.0.1', port: api.port, method: 'PUT', path: '/v1/streams/radio' }, (answer) => answer.resume())
  source.on('error', () => undefined).write(sound) // A test that fails leaves it open.
  while ((await api.ask('HEAD', '/live/radio.ts')).status !== 200) t.signal.throwIfAborted()
  let count = 0
  const proxy = await serve(t, (request, response) => {
    if (++count === 2) return void response.writeHead(502).end()
    if (count > 2) return passOn(api, request, response)
    const upstream = httpRequest({ host: '127.0.0.1', port: api.port, path: request.url, headers: request.headers }, (answer) => {
      response.writeHead(200, answer.headers).end(sound.subarray(0, 50 * 188))
      answer.destroy()
    })
    upstream.end()
  })
  const { child, result } = start(proxy, ['stream', 'play', 'radio', '--from', '1h', '-o', '-'])
  const pieces: Buffer[] = []
  child.stdout!.on('data', (piece: Buffer) => {
    pieces.push(piece)
    if (Buffer.concat(pieces).length > 50 * 188) source.end()
  })
  const { code, stderr } = await result
  assert.equal(code, 0, stderr)
  assert.ok(Buffer.concat(pieces).equals(sound))
})

test('a live player that has missed a part plays on, says so once, and exits with 3 unless gaps are allowed', async (t) => {
  const sound = Buffer.from(sampleSound(0, 10))
  const [before, after] = [sound.subarray(0, 2 * 188), sound.subarray(2 * 188)]
  const plays = async (answers: Uint8Array[][], ...flags: string[]): Promise<[number | null, number]> => {
    const agent = await serve(t, (_request, response) =>
      response.writeHead(200, { [END_PACKET_HEADER]: 'true' }).end(Buffer.concat(answers.shift()!)),
    )
    const { child, result } = start(agent, ['stream', 'play', 'radio', '-o', '-', ...flags])
    const pieces: Buffer[] = []
    child.stdout!.on('data', (piece: Buffer) => pieces.push(piece))
    const { code, stderr } = await result
    assert.ok(Buffer.concat(pieces).equals(sound), stderr)
    return [code, stderr.split('lacks a part of radio').length - 1]
  }
  const skipping = [before, GAP_PACKET, after, GAP_PACKET, END_PACKET]
  assert.deepEqual(await plays([[sound, END_PACKET]]), [0, 0])
  assert.deepEqual(await plays([skipping]), [3, 1])
  assert.deepEqual(await plays([skipping], '--allow-gaps'), [0, 0])
  assert.deepEqual(await plays([[before], [after, END_PACKET]]), [3, 1], 'the answer was cut off')
})

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import test, { type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Failure } from '../client/failure.ts'
import { openInput, type StreamInput } from './stream-input.ts'

/** Returns the server's host and port. */
async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const open = (t: TestContext, url: string): Promise<StreamInput> => openInput(url, { signal: t.signal, warn: assert.fail })

test('a camera that breaks off is asked again, also after a 502 or a page, and leaves no half packet', async (t) => {
  const answers: ServerResponse[] = []
  const host = await serve(t, (_request, response) => {
    const count = answers.push(response)
    if (count === 1) response.write('a'.repeat(200))
    else if (count === 2) response.writeHead(502).end()
    else if (count === 3) response.writeHead(200, { 'content-type': 'text/html' }).end('booting '.repeat(50))
    else response.write('b'.repeat(188), () => response.end())
  })
  const warnings: string[] = []
  const { bytes } = await openInput(`http://${host}/`, { signal: t.signal, warn: (warning) => warnings.push(warning) })
  let all = ''
  for await (const piece of bytes) {
    all += String(piece)
    answers[0]!.destroy()
  }
  assert.deepEqual([all, warnings.length], ['a'.repeat(188) + 'b'.repeat(188), 1])
})

test('a file comes whole to a slow reader, though its server has closed the connection', async (t) => {
  const file = Buffer.alloc(1_000_000, 'abc')
  const host = await serve(t, ({ socket }, response) => response.end(file, () => socket.end()))
  const { bytes, isRecorded } = await open(t, `http://${host}/`)
  const pieces: Buffer[] = []
  for await (const piece of bytes as AsyncIterable<Buffer>) await sleep(10, pieces.push(piece))
  assert.ok(isRecorded && Buffer.concat(pieces).equals(file))
})

test('a file that breaks off fails with the place and the cause', async (t) => {
  const host = await serve(t, ({ socket }, response) => response.writeHead(200, { 'content-length': 999 }).write('a', () => socket.end()))
  const { bytes } = await open(t, `http://${host}/`)
  await assert.rejects(buffer(bytes), /has broken off after \d of 999 bytes \(it has closed the connection\)/)
})

test('a login may have a bare %, and follows a redirect only within its origin', async (t) => {
  const echo: RequestListener = ({ url, headers }, response) => {
    if (url === '/') response.end(atob(headers.authorization?.slice('Basic '.length) ?? ''))
    else response.writeHead(302, { location: url === '/near' ? '/' : `http://${other}/` }).end()
  }
  const [host, other] = [await serve(t, echo), await serve(t, echo)]
  const loginAt = async (path: string): Promise<string> => text((await open(t, `http://admin:50%off@%23@${host}${path}`)).bytes)
  assert.deepEqual([await loginAt('/'), await loginAt('/near'), await loginAt('/far')], ['admin:50%off@#', 'admin:50%off@#', ''])
})

test('a URL whose password may be taken for its host is refused, and no part of it is shown', async (t) => {
  const host = await serve(t, (_request, response) => response.end())
  // The part that looks like a host is this test's server.
  for (const password of [`P@${host}#1`, `P@${host}/1`, `P@${host}?1`, 'P#1']) {
    await assert.rejects(open(t, `http://admin:${password}@${host}/`), ({ message }: Error) => {
      return message.includes('write # as %23') && !message.includes(host)
    })
  }
})

test('a refused login names the cause, and the advice does not speak of players', async (t) => {
  const host = await serve(t, ({ url = '' }, response) =>
    response.writeHead(401, { 'www-authenticate': `${url.slice(1)} realm="c"` }).end(),
  )
  await assert.rejects(open(t, `http://admin:secret@${host}/Digest`), /wants Digest authentication/)
  await assert.rejects(open(t, `http://admin:secret@${host}/Basic`), ({ body }: Failure) => {
    return body.message.includes('wrong or missing') && !body.advice.includes('Players')
  })
})

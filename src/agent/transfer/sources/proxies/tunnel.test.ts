import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { test, type TestContext } from 'node:test'
import { Connections } from '../connections.ts'
import { NO_PROXIES } from './proxy.ts'

/** Asks a proxy that gives this answer for a tunnel. */
async function tunnelBy(t: TestContext, answer: string, login: string = ''): Promise<void> {
  const proxy = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket.write(answer)))
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => proxy.close())
  const https = { url: `http://${login}127.0.0.1:${(proxy.address() as AddressInfo).port}`, from: 'the test' }
  const trust = (): Promise<never> => Promise.reject(new Error('no certificate is checked here'))
  const connections = new Connections({ allowAddress: () => true, proxies: { ...NO_PROXIES, https }, trust, connectTimeoutMs: 600_000 })
  const socket = await connections.connect(new URL('tcp://seed.test:443'), new URL('https://seed.test'))
  socket.destroy()
}

test('a tunnel opens if the proxy ends its lines with LF, or states a length and an encoding', async (t) => {
  for (const answer of ['HTTP/1.0 200 OK\n\n', 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\nTransfer-Encoding: chunked\r\n\r\n'])
    await assert.doesNotReject(tunnelBy(t, answer))
})

test('after a 407, the error asks for a password only if none was given', async (t) => {
  const refusal = 'HTTP/1.1 407 Proxy Authentication Required\r\n\r\n'
  await assert.rejects(tunnelBy(t, refusal), /must be given in its URL/)
  await assert.rejects(tunnelBy(t, refusal, 'till:old@'), /refuses the user and password in its URL/)
})

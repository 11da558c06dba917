import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { systemCalls } from '../../../../system/sockets/system-calls.ts'
import { WakeThreshold } from './wake-threshold.ts'

test('the system is asked once for each change, and not for a socket that is closed', () => {
  const asked: number[][] = []
  const calls = { setOption: (...call: number[]) => asked.push(call) > 0 }
  const socket = { _handle: { fd: 7 } as { fd: number } | null }
  const wake = new WakeThreshold(socket as unknown as Socket, () => calls)
  for (const bytes of [1, 5000, 5000, 1]) wake.set(bytes)
  socket._handle = null
  wake.set(9000)
  assert.deepEqual(asked, [
    [7, 1, 18, 5000],
    [7, 1, 18, 1],
  ])
})

test('bytes below the threshold wait, and come when there are enough, when it falls, or with the end', async (t) => {
  if (systemCalls() === undefined) return t.skip('koffi is not here')
  const reads: number[] = []
  const server = createServer((socket) => {
    new WakeThreshold(socket).set(10_000)
    socket.on('data', (bytes: Buffer) => reads.push(bytes.length))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close())
  const sender = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, noDelay: true })
  t.after(() => sender.destroy())
  const [accepted] = (await once(server, 'connection')) as [Socket]
  const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 20))
  for (let i = 0; i < 9; i++) {
    sender.write(Buffer.alloc(1000))
    await pause()
  }
  assert.deepEqual(reads, [], 'nobody was woken')
  sender.write(Buffer.alloc(1000))
  await once(accepted, 'data')
  assert.deepEqual(reads, [10_000])
  const threshold = new WakeThreshold(accepted)
  threshold.set(5000)
  sender.write(Buffer.alloc(7))
  await pause()
  threshold.set(1)
  await once(accepted, 'data')
  assert.deepEqual(reads, [10_000, 7])
  threshold.set(5000)
  sender.end(Buffer.alloc(8))
  await once(accepted, 'end')
  assert.deepEqual(reads, [10_000, 7, 8])
})

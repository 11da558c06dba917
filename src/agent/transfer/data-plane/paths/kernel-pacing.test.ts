import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { descriptorOf, systemCalls } from '../../../../system/sockets/system-calls.ts'
import { pacePackets } from './kernel-pacing.ts'

const skip = process.platform !== 'linux' || systemCalls() === undefined ? 'it needs Linux and koffi' : false

test('the kernel gets the given pacing limit, or by default the highest value that still turns pacing on', { skip }, async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  t.after(() => {
    socket.destroy()
    server.close()
  })
  await once(socket, 'connect')
  const limit = (): number | undefined => systemCalls()!.getOption(descriptorOf(socket), 1, 47)?.getUint32(0, true)
  assert.equal(limit(), 2 ** 32 - 1)
  pacePackets(descriptorOf(socket), 1e5)
  assert.equal(limit(), 1e5)
  pacePackets(descriptorOf(socket))
  assert.equal(limit(), 2 ** 32 - 2)
})

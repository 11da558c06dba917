import assert from 'node:assert/strict'
import { createServer, Socket, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { ManualClock } from '../testing/manual-clock.ts'
import { dial, dialHost, type Address } from './dial.ts'

const FOUR: Address = { address: '10.0.0.1', family: 4 }
const FOUR_B: Address = { address: '10.0.0.2', family: 4 }
const SIX: Address = { address: '2001:db8::1', family: 6 }
const SIX_B: Address = { address: '2001:db8::2', family: 6 }

/** Fake connections, which succeed or fail when the test says so. */
function network() {
  const sockets = new Map<string, Socket>()
  const clock = new ManualClock()
  const open = (address: string): Socket => {
    const socket = new Socket()
    sockets.set(address, socket)
    return socket
  }
  const abort = new AbortController()
  return { sockets, clock, abort, options: { clock, open, signal: abort.signal }, tried: () => [...sockets.keys()] }
}

test('an address that answers late is still taken, though others were tried after it', async () => {
  const { clock, sockets, options, tried } = network()
  const dialled = dial([SIX, FOUR], 80, options)
  assert.deepEqual(tried(), [SIX.address])
  clock.advance(250)
  assert.deepEqual(tried(), [SIX.address, FOUR.address])
  clock.advance(5000)
  sockets.get(FOUR.address)!.emit('connect')
  assert.equal(await dialled, sockets.get(FOUR.address))
  assert.equal(sockets.get(SIX.address)!.destroyed, true)
  assert.equal(sockets.get(FOUR.address)!.destroyed, false)
  assert.equal(clock.pending, 0)
})

test('an address that fails is followed by the next at once, of the other family', async () => {
  const { sockets, options, tried } = network()
  const dialled = dial([SIX, SIX_B, FOUR, FOUR_B], 80, options)
  sockets.get(SIX.address)!.emit('error', new Error('no route'))
  assert.deepEqual(tried(), [SIX.address, FOUR.address])
  sockets.get(FOUR.address)!.emit('error', new Error('refused'))
  assert.deepEqual(tried(), [SIX.address, FOUR.address, SIX_B.address])
  sockets.get(SIX_B.address)!.emit('connect')
  assert.equal(await dialled, sockets.get(SIX_B.address))
})

test('when all have failed, the first failure is told', async () => {
  const { clock, sockets, options } = network()
  const dialled = dial([FOUR, FOUR_B], 80, options)
  clock.advance(250)
  sockets.get(FOUR_B.address)!.emit('error', new Error('refused'))
  sockets.get(FOUR.address)!.emit('error', new Error('timed out'))
  await assert.rejects(dialled, /refused/)
})

test('a signal ends all attempts', async () => {
  const { clock, sockets, abort, options } = network()
  const dialled = dial([FOUR, SIX], 80, options)
  clock.advance(250)
  abort.abort(new Error('not wanted any more'))
  await assert.rejects(dialled, /not wanted/)
  for (const socket of sockets.values()) assert.equal(socket.destroyed, true)
  assert.equal(clock.pending, 0)
  await assert.rejects(dial([FOUR], 80, { ...options, open: () => assert.fail('nothing is opened') }), /not wanted/)
})

test('a real connection to a name comes from the given address, and has no listener left that is not its own', async (t) => {
  const server = createServer((socket) => t.after(() => socket.destroy()))
  t.after(() => server.close())
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const socket = await dialHost({ host: 'localhost', port, localAddress: '127.0.0.1' }, t.signal)
  t.after(() => socket.destroy())
  assert.equal(socket.listenerCount('error'), 0)
  await assert.rejects(dialHost({ host: '127.0.0.1', port, localAddress: '192.0.2.1' }, t.signal), { code: 'EADDRNOTAVAIL' })
})

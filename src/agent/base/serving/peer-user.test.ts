import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import { endianness } from 'node:os'
import test from 'node:test'
import { hasOwnRights, peerUserIn } from './peer-user.ts'

const row = (from: string, to: string, state: string, uid: number): string =>
  `   1: ${from} ${to} ${state} 00000000:00000000 00:00000000 00000000  ${uid}        0 4711 1`

test("the peer's user is that of the open socket with exactly its two ends", { skip: endianness() !== 'LE' }, () => {
  const ends = { remoteAddress: '::ffff:127.0.0.1', remotePort: 0xc000, localAddress: '::ffff:127.0.0.1', localPort: 0x1f0c }
  const others = [
    row('0100007F:1F0C', '0100007F:C000', '01', 0),
    row('0200007F:C000', '0100007F:1F0C', '01', 0),
    row('0100007F:C000', '0100007F:1F0C', '05', 0),
  ].join('\n')
  assert.equal(peerUserIn(others, ends), undefined)
  assert.equal(peerUserIn(`${others}\n${row('0100007F:C000', '0100007F:1F0C', '01', 1000)}`, ends), 1000)
  const mapped = '0000000000000000FFFF00000100007F'
  assert.equal(peerUserIn(row(`${mapped}:C000`, `${mapped}:1F0C`, '01', 1001), ends), 1001)
  const six = '00000000000000000000000001000000'
  assert.equal(peerUserIn(row(`${six}:C000`, `${six}:1F0C`, '01', 1002), { ...ends, remoteAddress: '::1', localAddress: '::1' }), 1002)
})

test(
  'a connection from this process has its rights, and one that the kernel does not list has not',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const server = createServer().listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    t.after(() => client.destroy())
    const [socket] = (await once(server, 'connection')) as [Socket]
    t.after(() => socket.destroy())
    assert.equal(await hasOwnRights(socket), true)
    assert.equal(await hasOwnRights({ remoteAddress: '127.0.0.1', remotePort: 1, localAddress: '127.0.0.1', localPort: 2 }), false)
  },
)

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ipBytes } from '../../../../system/network/ip-bytes.ts'
import { foreignEndpoints } from './own-endpoints.ts'

const place = (address: string, bind: string = address) => ({
  self: { address: ipBytes(address)!, port: 7946 },
  bind,
  hostName: 'web1',
  addresses: ['127.0.0.1', '10.1.0.7', '10.2.0.7'],
})

const cases: [what: string, host: string, addresses: string[], at: ReturnType<typeof place>, others: string[], port?: number][] = [
  ["the machine's name, as Debian has it", 'web1.example.com', ['127.0.1.1'], place('10.1.0.7'), []],
  ['the same for an agent of one machine', 'web1', ['127.0.1.1'], place('127.0.0.1'), []],
  ['localhost in both families', 'localhost', ['127.0.0.1', '::1'], place('127.0.0.1'), []],
  ['another agent on loopback', '127.0.0.2', ['127.0.0.2'], place('127.0.0.1'), ['127.0.0.2']],
  ['a name of several members', 'seeds.example.com', ['10.1.0.7', '10.1.0.8'], place('10.1.0.7'), ['10.1.0.8']],
  ['an address that nobody was told', '10.2.0.7', ['10.2.0.7'], place('10.1.0.7', '0.0.0.0'), []],
  ['the same where another agent may listen on it', '10.2.0.7', ['10.2.0.7'], place('10.1.0.7'), ['10.2.0.7']],
  ['a second agent of this machine', 'web1', ['127.0.1.1'], place('10.1.0.7'), ['127.0.1.1'], 8946],
]
for (const [what, host, addresses, at, others, port = 7946] of cases) {
  test(`the endpoints to join for ${what}`, () => {
    const endpoints = addresses.map((address) => ({ address: ipBytes(address)!, port }))
    assert.deepEqual(
      foreignEndpoints(endpoints, host, at),
      others.map((address) => ({ address: ipBytes(address)!, port })),
    )
  })
}

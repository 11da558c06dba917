import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RankEvidence } from '../../../../system/network/interface-rank.ts'
import type { NetworkInterface } from '../../../../system/network/interfaces.ts'
import { chooseLinks } from './reach-links.ts'

function via(name: string, address: string, change: Partial<NetworkInterface> = {}): NetworkInterface {
  const family = address.includes(':') ? 6 : 4
  return {
    name,
    family,
    address,
    netmask: '',
    prefixBits: family === 4 ? 24 : 64,
    broadcast: family === 4 ? address.replace(/\d+$/, '255') : undefined,
    mtu: 1500,
    isLoopback: name === 'lo',
    isLinkLocal: address.startsWith('fe80'),
    scopeId: family === 6 ? 2 : 0,
    ...change,
  }
}

const INTERFACES = [
  via('lo', '127.0.0.1'),
  via('lo', '::1'),
  via('eth0', '10.0.0.1'),
  via('eth0', '10.0.0.9'),
  via('eth0', '2001:db8::1'),
  via('eth0', 'fe80::1'),
  via('eth1', '192.168.0.1', { mtu: 9000 }),
]

function chosen(bind: string): string[] {
  return chooseLinks(INTERFACES, bind).map(
    ({ link, interface: { address } }) =>
      `${link.id} ${address} ${link.maxBytes}${link.hasBroadcast ? ' broadcast' : ''}${link.isSending ? '' : ' listens'}`,
  )
}

test('bound to every address: all interfaces, IPv6 by the address of the link', () => {
  assert.deepEqual(chosen('0.0.0.0'), ['eth0/4 10.0.0.1 1472 broadcast', 'eth0/6 fe80::1 1452', 'eth1/4 192.168.0.1 8972 broadcast'])
})

test('bound to one address: its interface, with that address; the others are listened at', () => {
  assert.deepEqual(chosen('10.0.0.9'), [
    'eth0/4 10.0.0.9 1472 broadcast',
    'eth0/6 fe80::1 1452',
    'eth1/4 192.168.0.1 8972 broadcast listens',
  ])
  assert.deepEqual(chosen('2001:db8::1').slice(0, 2), ['eth0/4 10.0.0.1 1472 broadcast', 'eth0/6 fe80::1 1452'])
})

test('bound to loopback: that alone', () => {
  assert.deepEqual(chosen('127.0.0.1'), ['lo/4 127.0.0.1 1472', 'lo/6 ::1 1452'])
})

test('another MTU or address is another link', () => {
  const [first] = chooseLinks([via('eth0', '10.0.0.1')], '0.0.0.0')
  const [second] = chooseLinks([via('eth0', '10.0.0.1', { mtu: 9000 })], '0.0.0.0')
  const [third] = chooseLinks([via('eth0', '10.0.0.2')], '0.0.0.0')
  assert.equal(new Set([first!.key, second!.key, third!.key]).size, 3)
})

test('an interface that is made again with its name and address is another link', () => {
  const keys = [2, 3].map((index) => chooseLinks([via('eth0', '10.0.0.1', { index })], '0.0.0.0')[0]!.key)
  assert.notEqual(keys[0], keys[1])
})

test('the LAN comes before the bridges of containers, unless the node is bound to one or its members are there', () => {
  const host = [
    via('br-0123456789ab', '172.18.0.1'),
    via('br0', '10.0.0.1'),
    via('br0', 'fe80::1'),
    via('cali7', 'fe80::2'),
    via('docker0', '172.17.0.1'),
    via('eth1', '10.1.0.1'),
    via('tap0', 'fe80::3'),
    via('virbr0', '192.168.122.1'),
  ]
  const order = (bind: string, evidence: RankEvidence = {}): string =>
    chooseLinks(host, bind, evidence)
      .map(({ link }) => link.id)
      .join(' ')
  assert.equal(order('0.0.0.0'), 'br0/4 br0/6 eth1/4 tap0/6 br-0123456789ab/4 docker0/4 virbr0/4 cali7/6')
  assert.match(order('0.0.0.0', { defaultInterface: 'eth1' }), /^eth1\/4 br0/)
  assert.match(order('0.0.0.0', { defaultInterface: 'eth1', members: ['10.0.0.7'] }), /^br0\/4 br0\/6 eth1/)
  assert.match(order('0.0.0.0', { members: ['192.168.122.7'] }), /eth1\/4 virbr0\/4 tap0/)
  assert.match(order('172.17.0.1', { members: ['10.0.0.7'] }), /^docker0\/4 br0/)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseAddress } from './address-choice.ts'
import type { InterfaceAddress } from './interfaces.ts'
import { DOCKER, LO, on } from './testing/test-interfaces.ts'

const NAT = on('eth0', '10.0.2.15')

const cases: [what: string, interfaces: InterfaceAddress[], expected: string | undefined, members?: string[], bind?: string][] = [
  ['nothing but loopback', LO, undefined],
  ['an address that the machine gave itself for want of DHCP', [...LO, on('eth0', '169.254.7.9', 16)], undefined],
  ['only addresses that all machines share', [...LO, DOCKER, on('eth0', '10.0.2.15'), on('br-0123456789ab', '172.18.0.1', 16)], undefined],
  ['a guest behind NAT with a second network', [...LO, NAT, on('eth1', '192.168.50.4')], '192.168.50.4'],
  ['a host with containers', [DOCKER, on('eth0', '10.1.0.7', 16)], '10.1.0.7'],
  ['a container', [...LO, on('eth0', '172.17.0.2', 16)], '172.17.0.2'],
  ['a floating address before its own', [on('eth0', '10.1.0.100', 32), on('eth0', '10.1.0.7', 16)], '10.1.0.7'],
  ['two networks: the first', [on('eth0', '10.1.0.7'), on('eth1', '10.2.0.7')], '10.1.0.7'],
  ['two networks: that of the members', [on('eth0', '10.1.0.7'), on('eth1', '10.2.0.7')], '10.2.0.7', ['seed.example', '10.2.0.1']],
  ['a network that only looks like NAT, with members', [NAT], '10.0.2.15', ['10.0.2.40']],
  ['NAT, and only its gateway is named', [NAT], undefined, ['10.0.2.2']],
  ['members that are containers of this host', [DOCKER], '172.17.0.1', ['172.17.0.2']],
  ['no IPv4 for who listens on IPv4', [on('eth0', 'fd00::7')], undefined],
  ['both families for who listens on both', [on('eth0', '10.1.0.7'), on('eth0', 'fe80::7'), on('eth0', 'fd00::7')], 'fd00::7', [], '::'],
  ['IPv4 alone for who listens on both', [on('eth0', '10.1.0.7'), on('eth0', 'fe80::7')], '10.1.0.7', [], '::'],
]
for (const [what, interfaces, expected, members = [], bind = '0.0.0.0'] of cases) {
  test(`the advertised address, with ${what}`, () => {
    assert.equal(chooseAddress(interfaces, { bind, current: undefined, members, sources: [] })?.address, expected)
  })
}

test('an address that others know stays as long as the machine has it', () => {
  const current = { address: '10.1.0.7', isGuess: false }
  const both = [on('wg0', '10.9.0.7'), on('eth0', '10.1.0.7')]
  assert.equal(chooseAddress(both, { bind: '0.0.0.0', current, members: ['10.9.0.1'], sources: ['10.9.0.7'] })?.address, '10.1.0.7')
  assert.equal(chooseAddress(both.slice(0, 1), { bind: '0.0.0.0', current, members: [], sources: [] })?.address, '10.9.0.7')
})

test('the first guess is the interface by which the machine reaches the world', () => {
  const several = [on('a0', '192.168.99.1'), on('eth0', '10.1.0.7')]
  const wish = { bind: '0.0.0.0', current: undefined, members: [], sources: [] }
  assert.equal(chooseAddress(several, { ...wish, defaultInterface: 'eth0' })?.address, '10.1.0.7')
  assert.equal(chooseAddress(several, { ...wish, defaultInterface: 'docker0' })?.address, '192.168.99.1')
})

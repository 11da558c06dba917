import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InterfaceAddress } from '../../../system/network/interfaces.ts'
import { OwnAddress, sourceTowards } from './own-address.ts'
import { DOCKER, LO, on } from '../../../system/network/testing/test-interfaces.ts'

test('it waits for an address, follows it, and keeps the last one while there is none', () => {
  let changed = (): void => undefined
  let list: InterfaceAddress[] = LO
  const told: string[] = []
  const logged: string[] = []
  const own = new OwnAddress({
    bind: '0.0.0.0',
    given: undefined,
    members: () => [],
    onChange: (address) => told.push(address),
    log: (...[level, message]) => void logged.push(`${level} ${message}`),
    list: () => list,
    follow: (onChange) => {
      changed = onChange
      return () => undefined
    },
  })
  own.start()
  assert.equal(own.address, undefined)
  assert.match(logged[0]!, /^warn .*no address yet/)
  for (const [interfaces, address] of [
    [LO, undefined],
    [[...LO, on('eth0', '10.1.0.7')], '10.1.0.7'],
    [LO, '10.1.0.7'],
    [[...LO, on('eth0', '10.1.0.8')], '10.1.0.8'],
  ] as const) {
    list = [...interfaces]
    changed()
    assert.equal(own.address, address)
  }
  assert.deepEqual(told, ['10.1.0.7', '10.1.0.8'])
  own.stop()
})

test('it warns of an advertised address at whose family it does not listen', () => {
  const warnings = (bind: string, given: string): string[] => {
    const logged: string[] = []
    void new OwnAddress({
      bind,
      given,
      members: () => [],
      onChange: () => assert.fail(),
      log: (...[, message]) => void logged.push(message),
    })
    return logged
  }
  assert.match(warnings('0.0.0.0', '2001:db8::1').join(), /listens only on IPv4/)
  assert.deepEqual([...warnings('::', '2001:db8::1'), ...warnings('::', '192.0.2.1'), ...warnings('0.0.0.0', '192.0.2.1')], [])
})

test('a configured address is kept, whatever addresses the machine has', () => {
  const options = { members: () => [], onChange: () => assert.fail(), log: () => undefined, list: () => [...LO, on('eth0', '10.1.0.7')] }
  for (const [bind, given, expected] of [
    ['0.0.0.0', '203.0.113.9', '203.0.113.9'],
    ['127.0.0.5', undefined, '127.0.0.5'],
  ] as const) {
    const own = new OwnAddress({ ...options, bind, given })
    own.look()
    assert.equal(own.address, expected)
  }
})

test('a node on several networks advertises the address that its first member reaches', () => {
  const several = [...LO, on('a0', '192.168.99.1'), on('eth0', '10.1.0.7'), DOCKER]
  const told: string[] = []
  const own = new OwnAddress({
    bind: '0.0.0.0',
    given: undefined,
    members: () => [],
    onChange: (address) => told.push(address),
    log: () => undefined,
    list: () => several,
    defaultInterface: () => undefined,
  })
  own.start()
  assert.equal(own.address, '192.168.99.1')
  for (const source of ['127.0.0.1', '172.17.0.1', '10.1.0.7', '10.1.0.7', '192.0.2.1']) own.met(source)
  assert.deepEqual(told, ['10.1.0.7'])
  own.look()
  assert.equal(own.address, '10.1.0.7')
  own.stop()
})

test('while its network is away, a machine may tell another address, and comes back to the one that members have reached', () => {
  let changed = (): void => undefined
  const inner = on('a0', '192.168.99.1')
  let list = [...LO, inner, on('eth0', '10.1.0.7')]
  const own = new OwnAddress({
    bind: '0.0.0.0',
    given: undefined,
    members: () => ['10.1.0.1'],
    onChange: () => undefined,
    log: () => undefined,
    list: () => list,
    follow: (onChange) => {
      changed = onChange
      return () => undefined
    },
    defaultInterface: () => (list.length > 3 ? 'eth0' : undefined),
  })
  own.start()
  for (const [interfaces, address] of [
    [[...LO, inner, on('eth0', '10.1.0.7')], '10.1.0.7'],
    [[...LO, inner], '192.168.99.1'],
    [[...LO, inner, on('eth0', '10.1.0.7')], '10.1.0.7'],
    [[...LO, inner], '192.168.99.1'],
    [[...LO, inner, on('eth0', '10.2.0.9')], '10.2.0.9'],
  ] as const) {
    list = [...interfaces]
    changed()
    assert.equal(own.address, address)
  }
  own.stop()
})

test('the address that packets to a machine come from', async () => {
  assert.equal(await sourceTowards('127.0.0.9'), '127.0.0.1')
  assert.equal(await sourceTowards('no address'), undefined)
})

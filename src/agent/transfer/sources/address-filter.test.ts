import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AddressRefusedError, allowAllButMetadata, allowForMembers, refuseBeforeProxy, refuseLiteral } from './address-filter.ts'

const refused = [
  '169.254.169.254',
  '169.254.0.1',
  'fe80::1',
  'febf::1',
  '::ffff:169.254.169.254',
  '::ffff:a9fe:a9fe',
  'fd00:ec2::254',
  'fd00:ec2::23',
  'fd20:ce::254',
  'fd00:c1::a9fe:a9fe',
  'fd00:42::42',
  '100.100.100.200',
  '192.0.0.192',
  '168.63.129.16',
  '64:ff9b::a9fe:a9fe',
  '64:ff9b::169.254.169.254',
  '64:ff9b::6464:64c8',
  'fe80::1%eth0',
  'nonsense',
]
const allowed = [
  '127.0.0.1',
  '::1',
  '10.0.0.1',
  '192.168.1.1',
  '169.253.255.255',
  '169.255.0.0',
  '168.63.129.17',
  '2001:db8::1',
  'fd00:ec3::23',
  '::ffff:10.0.0.1',
  '64:ff9b::a00:1',
]

for (const address of refused) test(`${address} is refused`, () => assert.equal(allowAllButMetadata(address), false))
for (const address of allowed) test(`${address} is allowed`, () => assert.equal(allowAllButMetadata(address), true))

// Every way to write an address in a URL that its parser takes.
for (const host of [
  '169.254.169.254',
  '2852039166',
  '0xa9fea9fe',
  '0251.0376.0251.0376',
  '169.254.43518',
  '[fe80::1]',
  '[::ffff:169.254.169.254]',
]) {
  test(`http://${host}/ is refused without a lookup`, () => {
    assert.throws(() => refuseLiteral(new URL(`http://${host}/`), allowAllButMetadata), AddressRefusedError)
  })
}

test('a member may name public addresses and listed hosts, but never loopback', async () => {
  const allows = (address: string, listed = ''): boolean => allowForMembers(new URL('https://files.corp.test/a'), listed)(address)
  for (const address of ['10.1.2.3', '172.20.0.5', '192.168.1.1', '100.64.0.1', 'fd12::1', '::ffff:10.1.2.3', '64:ff9b::10.1.2.3'])
    assert.deepEqual([allows(address), allows(address, 'corp.test'), allows(address, 'corp.test:80')], [false, true, false], address)
  assert.deepEqual([allows('203.0.113.7'), allows('2001:db8:7::1'), allows('10.1.2.3', 'a.test, 10.1.0.0/16')], [true, true, true])
  for (const address of ['127.0.0.1', '::1', '0.0.0.0', '169.254.1.1']) assert.equal(allows(address, '*'), false, address)
  for (const host of ['localhost', '10.1.2.3']) await assert.rejects(refuseBeforeProxy(new URL(`http://${host}/`), ''), AddressRefusedError)
  await refuseBeforeProxy(new URL('http://10.1.2.3/'), '10.0.0.0/8')
})

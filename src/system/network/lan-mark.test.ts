import assert from 'node:assert/strict'
import { endianness } from 'node:os'
import { test } from 'node:test'
import { lanMarkIn } from './lan-mark.ts'

const MAKERS = '3c:a6:2f:01:02:03'
const NONE = { mark: '', isUnique: false }

/** Builds a routing table that has the route to the LAN itself, followed by these default routes. */
function routes(...defaults: (readonly [device: string, router: string, metric: number])[]): string {
  const rows = defaults.map(([device, router, metric]) => {
    const bytes = Buffer.from(router.split('.').map(Number))
    const gateway = Buffer.from(endianness() === 'LE' ? bytes.toReversed() : bytes).toString('hex')
    return `${device}\t00000000\t${gateway.toUpperCase()}\t0003\t0\t0\t${metric}\t00000000\t0\t0\t0\n`
  })
  const head = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n'
  return `${head}eth0\t0001A8C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n${rows.join('')}`
}

function neighbours(...known: (readonly [device: string, address: string, hardware: string])[]): string {
  const rows = known.map(([device, address, hardware]) => `${address}      0x1         0x2         ${hardware}     *        ${device}\n`)
  return `IP address       HW type     Flags       HW address            Mask     Device\n${rows.join('')}`
}

function markOf(hardware: string, router = '192.168.1.1'): ReturnType<typeof lanMarkIn> {
  return lanMarkIn(routes(['eth0', router, 100]), neighbours(['eth0', '192.168.1.7', '3c:a6:2f:ff:ff:ff'], ['eth0', router, hardware]))
}

test("the mark depends on the router's hardware address alone, and does not show it", () => {
  assert.match(markOf(MAKERS).mark, /^[0-9a-f]{12}$/)
  assert.notEqual(markOf(MAKERS).mark, MAKERS.replaceAll(':', ''))
  assert.deepEqual(markOf(MAKERS, '10.0.0.254'), { mark: markOf(MAKERS).mark, isUnique: true })
  assert.notEqual(markOf('3c:a6:2f:01:02:04').mark, markOf(MAKERS).mark)
})

test('an address that software has chosen, or that routers share, gives a mark that is not unique', () => {
  for (const hardware of ['02:42:ac:11:00:01', 'ee:ee:ee:ee:ee:ee', '00:00:5e:00:01:01', '00:00:0c:07:ac:01'])
    assert.deepEqual([markOf(hardware).mark.length, markOf(hardware).isUnique], [12, false], hardware)
})

test('with several default routes, the lowest metric wins, and the router is looked up on that interface', () => {
  const table = routes(['wlan0', '192.168.1.1', 600], ['eth0', '192.168.1.1', 90])
  const known = neighbours(['wlan0', '192.168.1.1', '3c:a6:2f:09:09:09'], ['eth0', '192.168.1.1', MAKERS])
  assert.deepEqual(lanMarkIn(table, known), markOf(MAKERS))
})

test('there is no mark if the tables are empty, there is no router, or its hardware address is unknown', () => {
  assert.deepEqual(lanMarkIn('', ''), NONE)
  assert.deepEqual(lanMarkIn(routes(['tun0', '0.0.0.0', 0]), neighbours(['eth0', '192.168.1.1', MAKERS])), NONE)
  assert.deepEqual(lanMarkIn(routes(['eth0', '192.168.1.1', 0]), neighbours()), NONE)
  assert.deepEqual(markOf('00:00:00:00:00:00'), NONE)
})

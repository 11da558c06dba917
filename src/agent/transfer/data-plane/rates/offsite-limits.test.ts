import assert from 'node:assert/strict'
import { test } from 'node:test'
import { outboundAddress } from '../../../../core/lib/outbound-address.ts'
import type { MemberPlace } from '../links/member-places.ts'
import { OffsiteLimits } from './offsite-limits.ts'

const PLACES: MemberPlace[] = [
  { name: 'near', address: '10.0.0.2:1' },
  { name: 'far', address: '10.0.1.2:1' },
  { name: 'zoned', address: '10.9.0.2:1', zone: 'eu' },
  { name: 'till', address: outboundAddress('till'), outbound: { seed: 'near', site: 'shop', lanAddress: '10.0.0.3:1', isLive: true } },
]

function limitsIn(zone: string): OffsiteLimits {
  const placeOf = (name: string): MemberPlace | undefined => PLACES.find((place) => place.name === name)
  const limits = new OffsiteLimits({ self: () => ({ name: 'self', address: '10.0.0.1:1', zone }), placeOf, now: () => 0 })
  limits.set({ upload: 1000, download: 0 })
  return limits
}

test("a site is defined by a zone or an outbound member's site, and by the subnet if there is neither", () => {
  const unlimited = (zone: string): string[] => PLACES.filter((peer) => !limitsIn(zone).of('upload', peer)).map(({ name }) => name)
  assert.deepEqual(['', 'eu', 'shop'].map(unlimited), [['near'], ['zoned'], ['till']])
  assert.equal(limitsIn('').of('download', PLACES[1]), undefined)
})

test('a source is at the site if it is on this machine or in its subnet', async () => {
  const hosts = ['127.0.0.1', '[::1]:80', '10.0.0.9', '10.0.1.9']
  assert.deepEqual(await Promise.all(hosts.map((host) => limitsIn('eu').isSourceHere(`http://${host}/a`))), [true, true, true, false])
})

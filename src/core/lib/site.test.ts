import assert from 'node:assert/strict'
import { test } from 'node:test'
import { outboundSiteOf, siteOf, zoneOf } from './site.ts'

test("a node's site is its zone, or else its subnet", () => {
  assert.equal(siteOf('10.0.1.2:7000', 'east'), 'zone east')
  assert.equal(siteOf('10.0.1.2:7000', ''), '10.0.1.')
  assert.equal(siteOf('[2001:db8:1:2::5]:7000', ''), '[2001:db8:1:2:')
})

test("an outbound member's site replaces its zone, and without one it is alone", () => {
  const zones = [undefined, { site: 'shop' }, { site: '' }].map((outbound) => zoneOf('till', 'east', outbound))
  assert.deepEqual(zones, ['east', 'shop', 'till'])
})

test('a full member may claim any site, but a limited one shares a site with another address only by its rights', () => {
  const siteAt = (seenAddress: string, givenTags?: Record<string, string>): string =>
    outboundSiteOf({ claimed: 'shop', lan: 'router', seenAddress, givenTags })
  assert.equal(siteAt('192.0.2.1'), 'shop')
  assert.notEqual(siteAt('192.0.2.1', {}), siteAt('192.0.2.2', {}))
  assert.equal(siteAt('2001:db8:1::1', {}), siteAt('2001:db8:1::2', {}))
  assert.equal(siteAt('192.0.2.1', { site: 'depot' }), 'depot')
})

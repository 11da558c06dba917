import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findSites } from './host-sites.ts'

/** Hosts are numbers. `reach` gives the index of the address at which one host reaches another, or -1. */
async function placesOf(count: number, addressesOf: (host: number) => string[], reach: (from: number, to: number) => number) {
  const hosts = Array.from({ length: count }, (_, port) => ({ addresses: addressesOf(port), port, secret: '' }))
  const sites = await findSites(
    hosts.map((place) => ({
      ...{ name: String(place.port), place },
      probe: (others) => {
        assert.ok(others.length <= 12)
        return Promise.resolve(others.map(({ addresses, port }) => addresses[reach(place.port, port)] ?? null))
      },
    })),
  )
  return hosts.map(({ port }) => sites.get(String(port))!)
}

test('a thousand hosts of three networks form three sites, although the list mixes them', async () => {
  const places = await placesOf(
    1000,
    (host) => [`10.${host % 3}.${host >> 8}.${host & 255}`],
    (from, to) => (from % 3 === to % 3 ? 0 : -1),
  )
  for (const [host, { site }] of places.entries()) assert.equal(site, `site-${host % 3}`)
})

test('a host with a closed port forms a site of its own, and the other hosts use the address at which they were reached', async () => {
  const isClosed = (host: number): boolean => host % 4 < 2
  const places = await placesOf(
    12,
    (host) => ['127.0.0.1', `10.0.0.${host}`],
    (_from, to) => (isClosed(to) ? -1 : 1),
  )
  for (const [host, place] of places.entries())
    assert.deepEqual(place, isClosed(host) ? { site: `site-${host}`, address: undefined } : { site: 'site-2', address: `10.0.0.${host}` })
})

/** Gives the testbed the links and the sites of a network (`shapes.mjs`). */
import { addressesOfHosts, batch, bed } from '../bed.mjs'
import { delayPort } from '../delay.mjs'

/** A site's link is shaped like a port of the testbed's switch. */
const BURST_MS = 5
const MIN_QUEUE_BYTES = 128 * 1024

/** Sets the links that differ from the `present` ones, or all of them. */
export function setLinks(links, present = []) {
  for (const [k, { host, down, up }] of links.entries())
    if (down !== present[k]?.down || up !== present[k]?.up) bed('rate', host, `${down}mbit`, `${up}mbit`)
}

/**
 * Moves the hosts of each site to a switch of their own, which has one link to the origin's switch. A site also gets its own /24, as a real
 * one has. Gives the address of every host by its name. `place` comes from `onBed`.
 */
export async function makeSites({ sites, bufferMs }, place) {
  const addresses = addressesOfHosts()
  for (const [i, { rate, tripMs, hosts }] of sites.entries()) {
    const [bridge, inner, outer] = [`site${i}`, `from-site${i}`, `to-site${i}`]
    batch('sw', 'ip', [
      `link add name ${bridge} up type bridge mcast_snooping 0 forward_delay 0`,
      `link add name ${inner} type veth peer name ${outer}`,
      `link set ${outer} master br0 up`,
      ...[inner, ...hosts].map((port) => `link set ${port} master ${bridge} up`),
    ])
    if (rate !== Infinity) {
      const bytesIn = (ms) => (rate * 1000 * ms) / 8
      const shaper = `tbf rate ${rate}mbit burst ${bytesIn(BURST_MS)} limit ${Math.max(MIN_QUEUE_BYTES, bytesIn(bufferMs))}`
      batch('sw', 'tc', [`qdisc add dev ${inner} root ${shaper}`, `qdisc add dev ${outer} root ${shaper}`])
    }
    if (tripMs !== undefined) await delayPort(outer, tripMs, place)
    for (const [j, host] of hosts.entries()) {
      addresses.set(host, `10.77.${i + 1}.${j + 1}`)
      batch(host, 'ip', ['addr flush dev eth0', `addr add ${addresses.get(host)}/16 brd + dev eth0`])
    }
  }
  return addresses
}

/** The uneven networks of this bench, and the least time that their links allow. Rates are in Mbit/s. */

/** The share of a link's rate that is TCP's payload: 1448 bytes of 1514. */
export const PAYLOAD = 0.956
const STRAGGLER = [3]
const THIN = [2, 5, 7]
const OLD = [1, 3, 5, 7]

/**
 * A shape has these fields. A place is a receiver's number in the pattern, from 1 to `receiverCount`.
 *
 * - `title`: its label in the chart.
 * - `megabytes`: the file's size.
 * - `receiverCount`: the number of receivers. If a run has more, the pattern repeats.
 * - `rate`: every link in both directions, unless another field changes it.
 * - `shares`: the receivers have these shares of `rate`, in turn. Those with a share below 1 are not `usual`.
 * - `up`: the uplink of every receiver.
 * - `originPerReceiver`: the origin's link, for each receiver.
 * - `bufferMs`: the buffer of each port of the switch, and of each site's link.
 * - `lossPercent`: the packets that are dropped at random on the way to each host.
 * - `except`: the receivers at `places` have this `down` or `up`. With `afterSec`, their uplinks change only that long into the delivery.
 *   `freezeAfterSec` has, for each place, the time at which its programs stop running.
 * - `sites`: the receivers are dealt in order to `count` sites, each behind one link of `rate`, if given.
 *   The origin is outside all of them. `tripsMs` has each site's round trip to it.
 * - `counted`: the groups whose last receiver is timed, by name. `usual` are the receivers outside `except`. By default all count.
 * - `awaited`: with `usual`, the run does not wait for the receivers of `except`.
 */
export const SHAPES = {
  even: { title: 'equal links', megabytes: 32, rate: 20 },
  'one-straggler': {
    title: 'one slow machine',
    megabytes: 16,
    rate: 20,
    except: { places: STRAGGLER, down: 2, up: 2 },
    counted: { other: 'usual' },
  },
  'some-thin-uplinks': { title: 'some thin uplinks', megabytes: 32, rate: 20, except: { places: THIN, up: 2 } },
  'thin-uplinks': { title: 'only thin uplinks', megabytes: 8, rate: 20, up: 2 },
  'strong-origin': { title: 'thin uplinks and a strong sender', megabytes: 24, rate: 20, up: 2, originPerReceiver: 25 },
  'two-generations': {
    title: 'two generations of machines',
    megabytes: 48,
    rate: 40,
    except: { places: OLD, down: 10, up: 10 },
    counted: { quick: 'usual', slow: 'except' },
  },
  'three-speeds': {
    title: 'machines of three speeds',
    megabytes: 24,
    receiverCount: 12,
    rate: 20,
    shares: [1, 0.5, 0.2],
    counted: { quick: 'usual' },
    awaited: 'usual',
  },
  'sites-without-tags': { title: 'two sites behind slow links', megabytes: 16, rate: 40, sites: { count: 2, rate: 10 } },
  'busy-uplinks': { title: 'uplinks that become busy', megabytes: 32, rate: 20, except: { places: THIN, up: 2, afterSec: 4 } },
  'one-slow-among-many': {
    title: 'one slow among many',
    megabytes: 8,
    receiverCount: 32,
    rate: 3,
    except: { places: [7], down: 0.3, up: 0.3 },
    counted: { other: 'usual' },
    awaited: 'usual',
  },
  'three-freeze': {
    title: 'three machines freeze',
    megabytes: 32,
    rate: 20,
    except: { places: [2, 5, 7], freezeAfterSec: [4, 7, 10] },
    counted: { other: 'usual' },
    awaited: 'usual',
  },
  'far-apart': {
    title: 'machines far apart',
    megabytes: 64,
    rate: 30,
    bufferMs: 100,
    sites: { count: 8, tripsMs: [20, 40, 60, 80, 100, 120, 140, 160] },
  },
  'three-regions': {
    title: 'three regions',
    megabytes: 100,
    receiverCount: 9,
    rate: 100,
    bufferMs: 60,
    sites: { count: 3, rate: 50, tripsMs: [10, 80, 160] },
  },
  'long-and-lossy': {
    title: 'a long path with loss',
    megabytes: 50,
    receiverCount: 1,
    rate: 50,
    bufferMs: 80,
    lossPercent: 0.3,
    sites: { count: 1, tripsMs: [80] },
  },
}

/**
 * A shape with `n` receivers, or with its own number. `links` has the `host`, `down` and `up` of the origin and then of each receiver.
 * `change`, if there is one, has the `links` that hold from `afterSec` on. `freezes` have a `host` and `afterSec`. `sites` have a `rate`,
 * a `tripMs` and their `hosts`; `groups` have a `name` and their `hosts`.
 */
export function networkOf(shape, n) {
  const { rate, up = rate, shares = [1], originPerReceiver, except, sites } = shape
  const { receiverCount = 8, bufferMs = 20, lossPercent = 0, counted = { all: 'all' }, awaited = 'all' } = shape
  const { places = [], afterSec, freezeAfterSec, ...exceptRates } = except ?? {}
  const receivers = Array.from({ length: n ?? receiverCount }, (_, i) => `h${i + 1}`)
  const excepted = receivers.filter((_, i) => places.includes((i % receiverCount) + 1))
  const shareOf = (i) => shares[i % shares.length]
  const kinds = { all: receivers, except: excepted, usual: receivers.filter((host, i) => !excepted.includes(host) && shareOf(i) === 1) }
  const originRate = originPerReceiver === undefined ? rate : originPerReceiver * receivers.length
  const usual = [
    { host: 'h0', down: originRate, up: originRate },
    ...receivers.map((host, i) => ({ host, down: rate * shareOf(i), up: up * shareOf(i) })),
  ]
  const uneven = usual.map((link) => (excepted.includes(link.host) ? { ...link, ...exceptRates } : link))
  return {
    receivers,
    awaited: kinds[awaited],
    bufferMs,
    lossPercent,
    freezes: freezeAfterSec === undefined ? [] : excepted.map((host, i) => ({ host, afterSec: freezeAfterSec[i % places.length] })),
    links: afterSec === undefined ? uneven : usual,
    change: afterSec === undefined ? undefined : { afterSec, links: uneven },
    sites: Array.from({ length: sites?.count ?? 0 }, (_, site) => ({
      rate: sites.rate ?? Infinity,
      tripMs: sites.tripsMs?.[site],
      hosts: receivers.filter((_host, i) => Math.floor((i * sites.count) / receivers.length) === site),
    })),
    groups: Object.entries(counted).map(([name, kind]) => ({ name, hosts: kinds[kind] })),
  }
}

/** The shape with all its rates and its size multiplied by a factor. The bound stays the same. */
export function scaled(shape, factor) {
  const scale = (fields, keys) => ({
    ...fields,
    ...Object.fromEntries(keys.filter((key) => key in fields).map((key) => [key, fields[key] * factor])),
  })
  return {
    ...scale(shape, ['megabytes', 'rate', 'up', 'originPerReceiver']),
    ...(shape.except && { except: scale(shape.except, ['down', 'up']) }),
    ...(shape.sites && { sites: scale(shape.sites, ['rate']) }),
  }
}

/** The least seconds until all of `hosts` have `bytes`. If the links change, the rest of the file comes at the rate of the new ones. */
export function boundOf({ links, change, sites }, hosts, bytes) {
  const megabits = (bytes * 8) / 1e6 / PAYLOAD
  const rate = bestRate(links, sites, hosts)
  if (change === undefined || megabits <= rate * change.afterSec) return megabits / rate
  return change.afterSec + (megabits - rate * change.afterSec) / bestRate(change.links, sites, hosts)
}

function bestRate(links, sites, hosts) {
  return Math.min(
    links[0].up,
    ...links.filter(({ host }) => hosts.includes(host)).map(({ down }) => down),
    links.reduce((sum, { up }) => sum + up, 0) / hosts.length,
    ...sites.filter((site) => site.hosts.some((host) => hosts.includes(host))).map(({ rate }) => rate),
  )
}

/** The uneven networks of this bench, and the least time that their links allow. Rates are in Mbit/s. */

/** The share of a link's rate that is TCP's payload: 1448 bytes of 1514. */
const PAYLOAD = 0.956
/** The pattern of links repeats after this many receivers. */
const PERIOD = 8
const STRAGGLER = [3]
const THIN = [2, 5, 7]
const OLD = [1, 3, 5, 7]

/**
 * A shape has these fields. A place is a receiver's number in the pattern, 1 to 8.
 *
 * - `title`: its label in the chart.
 * - `megabytes`: the file's size.
 * - `rate`: every link in both directions, unless another field changes it.
 * - `up`: the uplink of every receiver.
 * - `originPerReceiver`: the origin's link, for each receiver.
 * - `except`: the receivers at `places` have this `down` or `up`. With `afterSec`, their uplinks change only that long into the delivery.
 * - `sites`: the receivers are dealt in order to `count` sites, each behind one link of `rate`. The origin is outside all of them.
 * - `counted`: the groups whose last receiver is timed, by name. `usual` are the receivers outside `except`. By default all count.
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
  'sites-without-tags': { title: 'two sites behind slow links', megabytes: 16, rate: 40, sites: { count: 2, rate: 10 } },
  'busy-uplinks': { title: 'uplinks that become busy', megabytes: 32, rate: 20, except: { places: THIN, up: 2, afterSec: 4 } },
}

/**
 * A shape with `n` receivers. `links` has the `host`, `down` and `up` of the origin and then of each receiver. `change`, if there is one,
 * has the `links` that hold from `afterSec` on. `sites` have a `rate` and their `hosts`; `groups` have a `name` and their `hosts`.
 */
export function networkOf({ rate, up = rate, originPerReceiver, except, sites, counted = { all: 'all' } }, n) {
  const { places = [], afterSec, ...exceptRates } = except ?? {}
  const receivers = Array.from({ length: n }, (_, i) => `h${i + 1}`)
  const excepted = receivers.filter((_, i) => places.includes((i % PERIOD) + 1))
  const kinds = { all: receivers, except: excepted, usual: receivers.filter((host) => !excepted.includes(host)) }
  const originRate = originPerReceiver === undefined ? rate : originPerReceiver * n
  const usual = [{ host: 'h0', down: originRate, up: originRate }, ...receivers.map((host) => ({ host, down: rate, up }))]
  const uneven = usual.map((link) => (excepted.includes(link.host) ? { ...link, ...exceptRates } : link))
  return {
    receivers,
    links: afterSec === undefined ? uneven : usual,
    change: afterSec === undefined ? undefined : { afterSec, links: uneven },
    sites: Array.from({ length: sites?.count ?? 0 }, (_, site) => ({
      rate: sites.rate,
      hosts: receivers.filter((_host, i) => Math.floor((i * sites.count) / n) === site),
    })),
    groups: Object.entries(counted).map(([name, kind]) => ({ name, hosts: kinds[kind] })),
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

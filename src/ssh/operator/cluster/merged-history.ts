/**
 * Joins the hosts' logs of releases into the history of their destination (docs/specs/23-ssh.md §6).
 *
 * An undo deploys what the history names, and runs its hooks. So the hosts vote on whole entries, and a captured host can neither invent
 * nor change one for the others. A list deploys nothing, and has to show a release also if only one host has got it.
 */
import { laterOf, type ArchivedRelease } from '../../../agent/deliveries/orders/destinations/archived-release.ts'
import { historyOf } from '../../../core/delivery/destination/release-history.ts'
import { appendTo } from '../../../core/lib/multimaps.ts'

type Account = { readonly host: string; readonly entry: ArchivedRelease }

/** The entries of each host that has answered. */
type Logs = ReadonlyMap<string, readonly ArchivedRelease[]>

/** The history for a list or a new release. Each entry is for all hosts, so every host is judged against the newest release. */
export function listedHistory(dest: string, logs: Logs): ArchivedRelease[] {
  return historyOf(groupsOf(accountsIn(logs), ({ id }) => id).map((group) => ({ ...commonEntry(group), dest, selector: 'all' })))
}

/**
 * The history for an undo. An entry's members are the hosts that have it, since another operator may know them by other names. But if the
 * order has missed some of its hosts, it was meant for those that lack it too.
 */
export function mergedHistory(dest: string, logs: Logs): ArchivedRelease[] {
  const accounts = accountsIn(logs)
  const firstRanks = [...logs.values()].flatMap((entries) => (entries.length === 0 ? [] : Math.min(...entries.map(({ rank }) => rank))))
  const backers = new Map(groupsOf(accounts, orderKey).map((group) => [orderKey(group[0]!.entry), hostsOf(group).length]))
  // A host has no vote on a release from before its time. But a few hosts must not be able to invent one that is older than all logs.
  const isAgreedOn = (entry: ArchivedRelease): boolean => {
    const votes = backers.get(orderKey(entry))!
    return 2 * votes > firstRanks.filter((rank) => rank <= entry.rank).length && 2 * votes >= firstRanks.length
  }
  const merged = groupsOf(accounts, ({ id }) => id).flatMap((group): ArchivedRelease[] => {
    const entry = forAllHosts(commonEntry(group), logs)
    const isAgreed = isAgreedOn(entry)
    if (!isAgreed && entry.undoes !== undefined) return []
    const hosts = hostsOf(group)
    const selector = hosts.length === logs.size || (isAgreed && !entry.isComplete) ? 'all' : hosts.map((host) => `name=${host}`).join()
    return [{ ...entry, dest, selector, ...(!isAgreed && entry.verdict === 'good' && { verdict: 'halted' }) }]
  })
  return historyOf(merged)
}

/** An undo that was ordered for some hosts is unfinished while another host has the undone release. The next undo then finishes it. */
function forAllHosts(entry: ArchivedRelease, logs: Logs): ArchivedRelease {
  const { undoes } = entry
  const isLeftOut = (entries: readonly ArchivedRelease[]): boolean =>
    entries.some(({ id }) => id === undoes) && !entries.some((other) => other.undoes === undoes)
  return undoes !== undefined && logs.values().some(isLeftOut) ? { ...entry, isComplete: false } : entry
}

function accountsIn(logs: Logs): Account[] {
  return [...logs].flatMap(([host, entries]) => entries.map((entry) => ({ host, entry })))
}

/** The most common of the hosts' accounts of one order. */
function commonEntry(accounts: readonly Account[]): ArchivedRelease {
  const ordered = mostCommon(accounts, (entry) => `${entry.rank} ${entry.undoes} ${orderKey(entry)}`)
  // A host that the operator has lost knows only the beginning of an order.
  const ended = ordered.filter(({ entry }) => entry.hasEnded)
  const judged = mostCommon(ended.length > 0 ? ended : ordered, ({ verdict, isComplete }) => `${verdict} ${isComplete}`)
  return judged.map((account) => account.entry).reduce(laterOf)
}

/** A key that is equal for two entries if they deploy the same content in the same way. */
function orderKey({ contentId, settings: { name, placing, attributes, steps } }: ArchivedRelease): string {
  return JSON.stringify([contentId, name, placing, attributes?.mode, steps?.hook, steps?.before, steps?.shared, steps?.keep])
}

function mostCommon(accounts: readonly Account[], keyOf: (entry: ArchivedRelease) => string): Account[] {
  return groupsOf(accounts, keyOf).toSorted((a, b) => hostsOf(b).length - hostsOf(a).length)[0]!
}

function groupsOf(accounts: readonly Account[], keyOf: (entry: ArchivedRelease) => string): Account[][] {
  const groups = new Map<string, Account[]>()
  for (const account of accounts) appendTo(groups, keyOf(account.entry), account)
  return [...groups.values()]
}

function hostsOf(accounts: readonly Account[]): string[] {
  return [...new Set(accounts.map(({ host }) => host))]
}

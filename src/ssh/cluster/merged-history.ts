/**
 * Joins the hosts' logs of releases into the history of their destination (docs/specs/23-ssh.md §6).
 *
 * An entry's members are the hosts that have it, since another operator may know them by other names. An undo deploys what the history
 * names. So a release counts as good only if most hosts with a log have its content, and a captured host cannot invent one for the others.
 */
import { laterOf, type ArchivedRelease } from '../../agent/deliveries/orders/destinations/archived-release.ts'
import { historyOf } from '../../core/delivery/destination/release-history.ts'
import { appendTo } from '../../core/lib/multimaps.ts'

type Account = { readonly host: string; readonly entry: ArchivedRelease }

/** `logs` has the entries of each host that has answered. */
export function mergedHistory(dest: string, logs: ReadonlyMap<string, readonly ArchivedRelease[]>): ArchivedRelease[] {
  const accounts = [...logs].flatMap(([host, entries]) => entries.map((entry) => ({ host, entry })))
  const withLogs = hostsOf(accounts).length
  const common = groupsOf(accounts, contentKey).filter((group) => 2 * hostsOf(group).length > withLogs)
  const agreed = new Set(common.map(([first]) => contentKey(first!.entry)))
  const merged = groupsOf(accounts, ({ id }) => id).flatMap((group): ArchivedRelease[] => {
    const [most = []] = groupsOf(group, contentKey).toSorted((a, b) => hostsOf(b).length - hostsOf(a).length)
    const entry = most.map((account) => account.entry).reduce(laterOf)
    const isAgreed = agreed.has(contentKey(entry))
    if (!isAgreed && entry.undoes !== undefined) return []
    const hosts = hostsOf(group)
    const selector = hosts.length === logs.size ? 'all' : hosts.map((host) => `name=${host}`).join()
    return [{ ...entry, dest, selector, ...(!isAgreed && entry.verdict === 'good' && { verdict: 'halted' }) }]
  })
  return historyOf(merged)
}

/** A key that is equal for two entries if they deploy the same content with the same permissions. */
function contentKey({ contentId, settings }: ArchivedRelease): string {
  return JSON.stringify([contentId, settings.placing, settings.attributes?.mode])
}

function groupsOf(accounts: readonly Account[], keyOf: (entry: ArchivedRelease) => string): Account[][] {
  const groups = new Map<string, Account[]>()
  for (const account of accounts) appendTo(groups, keyOf(account.entry), account)
  return [...groups.values()]
}

function hostsOf(accounts: readonly Account[]): string[] {
  return [...new Set(accounts.map(({ host }) => host))]
}

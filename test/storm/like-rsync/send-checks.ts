/** Judges one send by rsync's result, and by the differences from rsync that docs/operating/deliveries.md names. */
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import type { DeliveredHistory } from './delivered-history.ts'
import { isSpared, type Flags } from './random-flags.ts'
import { firstDifference, isAlike, isAtOrBelow, isUntouched, type Entry, type Snapshot } from './snapshots.ts'

/** The kinds of fault. */
export const FAULTS = [
  'the dry run changes the member',
  'the dry run and the send end differently',
  'the dry run foretells other changes',
  'the receipt counts other removals',
  'a send is refused without a cause',
  'a refused send changes the member',
  'a send writes outside its destination',
  'an entry differs from the source',
  'an entry has another time',
  'an unchanged file is rewritten',
  'a mode does not follow the source',
  'a file stays readable',
  'the execute bit does not follow the source',
  'an entry gains bits that nobody gave',
  'an entry of the machine is lost',
  'an entry of the machine is changed',
  'an entry is left over',
  'an entry of an earlier delivery stays',
] as const

export interface Fault {
  readonly kind: (typeof FAULTS)[number]
  /** The path, or another detail. */
  readonly about: string
}

/** All that was seen around one send. */
export interface Observed {
  readonly flags: Flags
  readonly history: DeliveredHistory
  /** The source without its excluded entries. */
  readonly wanted: Snapshot
  readonly before: Snapshot
  readonly dryRun: { readonly receipt: Receipt; readonly after: Snapshot } | undefined
  readonly receipt: Receipt
  readonly after: Snapshot
  /** A copy of `before`, after rsync. */
  readonly byRsync: Snapshot
  readonly neighbour: { readonly before: Snapshot; readonly after: Snapshot }
}

export function faultsOf(seen: Observed): Fault[] {
  const { before, after, byRsync, dryRun, receipt, neighbour } = seen
  const faults: Fault[] = []
  const add = (kind: Fault['kind'] | undefined, about: string | undefined): void => {
    if (kind !== undefined && about !== undefined) faults.push({ kind, about })
  }
  add('a send writes outside its destination', firstDifference(neighbour.before, neighbour.after, isUntouched))
  add('the dry run changes the member', dryRun && firstDifference(before, dryRun.after, isUntouched))
  if (dryRun !== undefined && dryRun.receipt.error?.code !== receipt.error?.code)
    add('the dry run and the send end differently', `${dryRun.receipt.error?.message} / ${receipt.error?.message}`)
  if (receipt.status !== 'done') {
    add(
      'a refused send changes the member',
      firstDifference(before, after, (a, b) => isAlike(a, b) && a?.mode === b?.mode),
    )
    if (obstaclesOf(seen).length === 0) add('a send is refused without a cause', receipt.error?.message ?? receipt.status)
    return faults
  }
  for (const path of new Set([...seen.wanted.keys(), ...before.keys(), ...after.keys(), ...byRsync.keys()]))
    add(seen.wanted.has(path) ? faultOfSent(seen, path) : faultOfOther(seen, path), JSON.stringify(path))
  const { removed, written } = changesOf(seen)
  if (receipt.files?.removed !== removed) add('the receipt counts other removals', `${receipt.files?.removed} instead of ${removed}`)
  const preview = dryRun?.receipt.preview
  if (preview !== undefined && (preview.removed.count !== removed || preview.written.count + preview.replaced.count !== written))
    add('the dry run foretells other changes', `${JSON.stringify(preview)}, but ${written} were written and ${removed} removed`)
  return faults
}

/** The paths at which the manual refuses a change of type, because something of the machine would be lost. */
export function obstaclesOf({ flags, history, wanted, before }: Observed): string[] {
  const removesAll = flags.delete === true || flags.replace === true
  const stays = ([path, entry]: [string, Entry]): boolean =>
    isSpared(flags, path, entry.kind) || !(removesAll || history.isDelivered(path, entry))
  return [...wanted]
    .filter(([path, { kind }]) => before.has(path) && (before.get(path)?.kind === 'directory') !== (kind === 'directory'))
    .filter(([path]) => [...before].some((other) => isAtOrBelow(other[0], path) && stays(other)))
    .map(([path]) => path)
}

function faultOfSent({ flags, history, wanted, before, after }: Observed, path: string): Fault['kind'] | undefined {
  const [source, old, got] = [wanted.get(path)!, before.get(path), after.get(path)]
  if (got === undefined || !isAlike(got, source)) return 'an entry differs from the source'
  if (flags.times === true && Math.abs(got.mtimeMs - source.mtimeMs) > 1) return 'an entry has another time'
  if (got.kind === 'file' && flags.replace !== true && isAlike(old, got) && old?.inode !== got.inode)
    return 'an unchanged file is rewritten'
  if (got.kind === 'link' || got.mode === source.mode) return undefined
  if (old === undefined || history.followsSource(path, old, source)) return 'a mode does not follow the source'
  if ((got.mode & ~old.mode & ~source.mode & 0o666) !== 0) return 'an entry gains bits that nobody gave'
  const last = history.sent.get(path)
  if (got.kind !== 'file' || last?.kind !== 'file') return undefined
  if ((last.mode & ~source.mode & got.mode & 0o044) !== 0) return 'a file stays readable'
  return ((last.mode ^ source.mode) & (got.mode ^ source.mode) & 0o100) === 0 ? undefined : 'the execute bit does not follow the source'
}

/** For a path that the source lacks. */
function faultOfOther({ flags, history, before, after, byRsync }: Observed, path: string): Fault['kind'] | undefined {
  const [old, got, rsyncs] = [before.get(path), after.get(path), byRsync.get(path)]
  if (old === undefined) return got === undefined ? undefined : 'an entry is left over'
  const isExcluded = isSpared(flags, path, old.kind)
  if (got === undefined) {
    // rsync also removes the machine's files in a directory that gives way to a file.
    const isOrdered = rsyncs === undefined && (flags.delete === true || flags.replace === true || old.kind === 'directory')
    return !isExcluded && (isOrdered || history.mayBeDelivered(path, old)) ? undefined : 'an entry of the machine is lost'
  }
  if (rsyncs === undefined) return 'an entry is left over'
  if (!isAlike(got, old) || got.mode !== old.mode) return 'an entry of the machine is changed'
  const isStale = !isExcluded && got.kind !== 'directory' && history.isDelivered(path, old)
  return isStale ? 'an entry of an earlier delivery stays' : undefined
}

/** Counts the files and links. */
function changesOf({ flags, before, after }: Observed): { removed: number; written: number } {
  const filesOf = (snapshot: Snapshot): Snapshot => new Map([...snapshot].filter(([, { kind }]) => kind !== 'directory'))
  const [old, now] = [filesOf(before), filesOf(after)]
  return {
    removed: [...old.keys()].filter((path) => !now.has(path)).length,
    written: [...now].filter(([path, entry]) => flags.replace === true || !isAlike(entry, old.get(path))).length,
  }
}

/** Judges one send by rsync's result, and by the differences from rsync that docs/operating/deliveries.md names. */
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import type { DeliveredHistory } from './delivered-history.ts'
import { isSpared, type Flags } from './random-flags.ts'
import { firstDifference, isAlike, isOpen, isUntouched, type Snapshot } from './snapshots.ts'

type FaultKind =
  | 'the dry run changes the member'
  | 'the dry run foretells other changes'
  | 'the receipt counts other removals'
  | 'a send writes outside its destination'
  | 'an entry differs from the source'
  | 'an entry has another time'
  | 'an unchanged file is rewritten'
  | 'a mode does not follow the source'
  | 'a file stays readable'
  | 'a file is readable by more users than at its source'
  | 'the execute bit does not follow the source'
  | 'an entry gains bits that nobody gave'
  | 'an entry goes that nobody has asked to remove'
  | 'an entry of the machine is changed'
  | 'an entry is left over'

export interface Fault {
  readonly kind: FaultKind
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
  readonly dryRun: { readonly receipt: Receipt | undefined; readonly after: Snapshot } | undefined
  /** Missing if the whole order was refused. */
  readonly receipt: Receipt | undefined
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
  if (receipt?.status !== 'done') return faults
  for (const path of new Set([...seen.wanted.keys(), ...before.keys(), ...after.keys(), ...byRsync.keys()]))
    add(seen.wanted.has(path) ? faultOfSent(seen, path) : faultOfOther(seen, path), JSON.stringify(path))
  for (const path of seen.wanted.keys())
    if (isExposed(seen, path)) add('a file is readable by more users than at its source', JSON.stringify(path))
  const { removed, written } = changesOf(seen)
  if (receipt.files?.removed !== removed) add('the receipt counts other removals', `${receipt.files?.removed} instead of ${removed}`)
  const preview = dryRun?.receipt?.preview
  if (preview !== undefined && (preview.removed.count !== removed || preview.written.count + preview.replaced.count !== written))
    add('the dry run foretells other changes', `${JSON.stringify(preview)}, but ${written} were written and ${removed} removed`)
  return faults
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

/** Whether all users can read new bytes that were private at the source, and neither the operator nor the machine has let them. */
function isExposed({ flags, history, wanted, before, after }: Observed, path: string): boolean {
  if (after.get(path)?.kind !== 'file' || isAlike(before.get(path), after.get(path)) || flags.allow?.includes('more-readable')) return false
  const way = path.split('/').map((_, depth, names) => names.slice(0, depth + 1).join('/'))
  const isGranted = (one: string): boolean => history.sentClosed.has(one) && before.has(one) && isOpen(before.get(one)!)
  return way.every((one) => isOpen(after.get(one)!)) && way.some((one) => !isOpen(wanted.get(one)!) && !isGranted(one))
}

/** For a path that the source lacks. */
function faultOfOther({ flags, history, before, after, byRsync }: Observed, path: string): Fault['kind'] | undefined {
  const [old, got, rsyncs] = [before.get(path), after.get(path), byRsync.get(path)]
  if (old === undefined) return got === undefined ? undefined : 'an entry is left over'
  if (got === undefined) {
    // rsync also removes the machine's files that are in the way of another kind. The check `loss` sees that they are rescued.
    const mayGo = !isSpared(flags, path, old.kind) && (rsyncs === undefined || history.mayBeDelivered(path, old))
    return mayGo ? undefined : 'an entry goes that nobody has asked to remove'
  }
  if (rsyncs === undefined) return 'an entry is left over'
  return isAlike(got, old) && got.mode === old.mode ? undefined : 'an entry of the machine is changed'
}

/** Counts the files and links. */
function changesOf({ flags, before, after }: Observed): { removed: number; written: number } {
  const filesOf = (snapshot: Snapshot): Snapshot => new Map([...snapshot].filter(([, { kind }]) => kind !== 'directory'))
  const [old, now] = [filesOf(before), filesOf(after)]
  return {
    removed: [...old.keys()].filter((path) => !now.has(path)).length,
    written: [...now].filter(
      ([path, entry]) => !isAlike(entry, old.get(path)) || (flags.replace === true && entry.inode !== old.get(path)!.inode),
    ).length,
  }
}

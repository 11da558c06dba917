/** Checks the files that were seen at the destinations against the orders for them. */
import { EDITED, type Hashes, type History, type Order, type Outcome, type Sighting, type SourceFacts } from '../history.ts'
import { coordinatorsOf, effectOf, faultsAmong, hasLostList, isBefore, isDamaged, namesOf, overlaps } from './causes.ts'
import type { Violation } from './violation.ts'

type Version = SourceFacts['versions'][number]

/** An agent has synced its files this long after it has renamed them. */
const SYNC_MS = 5000
const CHECK_OF = { receipt: 'done', meanwhile: 'whole', end: 'last' } as const

export function checkDestinations(history: History): Violation[] {
  return [...new Set(history.sightings.map(({ place }) => place))].flatMap((place) => {
    const orders = history.orders.filter((order) => order.place === place)
    const sightings = history.sightings.filter((sighting) => sighting.place === place)
    const wrong = sightings.flatMap((sighting): Violation[] => {
      const what = complaintAbout(history, orders, sighting)
      return what === undefined ? [] : [{ check: CHECK_OF[sighting.occasion], subject: place, what: `${sighting.member} has ${what}` }]
    })
    return [...wrong, ...disagreementOf(history, orders, sightings)]
  })
}

export function areSame(a: Hashes, b: Hashes): boolean {
  return Object.keys({ ...a, ...b }).every((path) => a[path] === b[path])
}

/**
 * Describes what is wrong with a sighting, if anything. Each file must come from the last order that the member has completed, or from one
 * that is not older. In a release, and at the end of the storm, all files must belong to the same version.
 */
function complaintAbout(history: History, orders: readonly Order[], sighting: Sighting): string | undefined {
  const { at, member, occasion } = sighting
  // The files at a shared destination are there for all as soon as one member has written them.
  const writers = sighting.isShared === true ? namesOf(history) : [member]
  const isDone = (name: string, receipt: Outcome | undefined): boolean =>
    receipt !== undefined &&
    receipt.error === undefined &&
    receipt.at <= at &&
    (occasion === 'end' || !mayBeUnsynced(history, name, receipt))
  const done = orders.filter(({ receipts }) => writers.some((name) => isDone(name, receipts[name])))
  const due = orders
    .filter((order) => order.from <= at && !done.some((other) => isBefore(order, other)))
    .filter((order) => !(occasion === 'end' && writers.every((name) => isCalledOff(history, order, name))))
    .flatMap(({ source }) => source.versions)
  // Without a list, old files count as the machine's own, and must stay.
  const isListLost = !sighting.isRelease && writers.some((name) => hasLostList(history, name, at))
  const isOld = ([path, hash]: [string, string]): boolean =>
    due.every(({ hashes }) => !(path in hashes)) && orders.some(({ source }) => source.versions.some(({ hashes }) => hashes[path] === hash))
  const files = Object.fromEntries(Object.entries(sighting.files).filter((file) => !(isListLost && isOld(file))))
  const edits = history.edits.filter((edit) => edit.place === sighting.place && edit.member === member && edit.at <= at)
  // An order that repeats an id joins that delivery, and gets the receipts that it has already.
  const startOf = ({ id }: Order): number => Math.min(...orders.filter((order) => order.id === id).map(({ from }) => from))
  const describe = (path: string): string => `${describeFile(orders, path, files[path])} at '${path}'`

  const isRight = (path: string): boolean => {
    if (due.some(({ hashes }) => hashes[path] === files[path])) return true
    if (files[path] === undefined && done.length === 0) return true
    if (files[path] !== undefined && files[path] !== EDITED) return false
    // The next delivery restores a file of its source, and leaves an edited file that the source has dropped.
    const isDropped = due.some(({ hashes }) => !(path in hashes))
    return edits.some((edit) => edit.path === path && (isDropped || done.every((order) => startOf(order) <= edit.at)))
  }
  const wrong = Object.keys(Object.assign({}, files, ...due.map(({ hashes }) => hashes)) as Hashes).find((path) => !isRight(path))
  if (wrong !== undefined) return `${describe(wrong)}; ${due.map(({ name }) => name).join(' or ') || 'nothing'} is due`

  const hasFiles = Object.keys(files).length > 0
  if (hasFiles && sighting.isSharing !== true && done.some(({ isSharing }) => isSharing)) return 'a release without its shared directory'
  const mustBeOne = (sighting.isRelease || occasion === 'end') && hasFiles && edits.length === 0
  // Of two concurrent orders, the files that only the first one has may stay in the same way.
  const isComplete = isListLost && due.some(({ hashes }) => Object.entries(hashes).every(([path, hash]) => files[path] === hash))
  return mustBeOne && !isComplete && versionIn(due, files) === undefined
    ? `a mix: ${Object.keys(files).map(describe).join(', ')}`
    : undefined
}

/** Whether a member's disk went down just after the storm had seen files that the agent had not reported yet. */
function mayBeUnsynced({ faults }: History, member: string, { at, isOnlySeen }: Outcome): boolean {
  const losses = faults.filter((fault) => fault.at === member && (fault.kind === 'power-cut' || fault.kind === 'broken-disk'))
  return isOnlySeen === true && losses.some(({ from }) => Math.abs(from - at) < SYNC_MS)
}

/**
 * Whether an order must have left a member unchanged. That is so if the order failed there, unless a fault may have kept the receipt or the
 * recall from arriving.
 */
function isCalledOff(history: History, order: Order, member: string): boolean {
  const faults = faultsAmong(history, [member, ...coordinatorsOf(history, order)]).filter(({ kind }) => kind !== 'full-disk')
  const hasFailed = order.receipts[member]?.error !== undefined && order.doneAfterAll?.includes(member) !== true
  return hasFailed && !faults.some((fault) => overlaps(effectOf(fault), order))
}

/** The members that have answered all of the last orders must end with the same version. */
function disagreementOf(history: History, orders: readonly Order[], sightings: readonly Sighting[]): Violation[] {
  const last = orders.filter((order) => !orders.some((other) => isBefore(order, other)))
  const hasAnswered = (member: string): boolean =>
    last.every(
      ({ receipts: { [member]: receipt } }) => receipt !== undefined && [undefined, 'delivery-superseded'].includes(receipt.error?.code),
    )
  // The ledger has the rank of the last order at each destination. A member that has lost it takes whichever order comes next.
  const span = { from: Math.min(...last.map(({ from }) => from)), to: Math.max(...last.map(({ to }) => to ?? Infinity)) }
  const knowsRanks = (member: string): boolean => !isDamaged(history, member, /^catalog$/, span)
  const versions = orders.flatMap(({ source }) => source.versions)
  const held = sightings
    .filter(({ occasion, member }) => occasion === 'end' && hasAnswered(member) && knowsRanks(member))
    .map(({ member, files }) => ({ member, name: versionIn(versions, files)?.name }))
    .filter(({ name }) => name !== undefined)
  if (new Set(held.map(({ name }) => name)).size <= 1) return []
  const what = `the members differ: ${held.map(({ member, name }) => `${member} has ${name}`).join(', ')}`
  return [{ check: 'last', subject: orders[0]!.place, what }]
}

function versionIn(versions: readonly Version[], files: Hashes): Version | undefined {
  return versions.find(({ hashes }) => areSame(hashes, files))
}

function describeFile(orders: readonly Order[], path: string, hash: string | undefined): string {
  if (hash === undefined) return 'no file'
  const version = orders.flatMap(({ source }) => source.versions).find(({ hashes }) => hashes[path] === hash)
  return version?.name ?? (hash === EDITED ? 'an edited file' : 'bytes of no version')
}

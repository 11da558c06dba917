import type { History } from '../history.ts'
import { checkDestinations } from './destinations.ts'
import { checkDownloads } from './downloads.ts'
import { checkLeftovers } from './leftovers.ts'
import { checkLosses } from './losses.ts'
import { checkMessages } from './messages.ts'
import { checkResults } from './results.ts'
import { checkStandstill } from './standstill.ts'
import type { Violation } from './violation.ts'

/** Judges a history. Of the violations of one check and subject it gives only the first, since the others mostly follow from it. */
export function violationsOf(history: History): Violation[] {
  const all = [
    ...history.crashes.map((crash) => ({ check: 'crash' as const, ...crash })),
    ...checkDestinations(history),
    ...checkLosses(history),
    ...checkResults(history),
    ...checkStandstill(history),
    ...checkDownloads(history),
    ...checkMessages(history),
    ...history.inventories.flatMap((inventory) => checkLeftovers(history, inventory)),
  ]
  return all.filter((one, index) => all.findIndex(({ check, subject }) => check === one.check && subject === one.subject) === index)
}

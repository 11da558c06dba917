/** Catches the orders that probably do not mean what they say, before `send` gives them. */
import { readdir } from 'node:fs/promises'
import { isAbsolute, join } from 'node:path'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { isThere } from '../arguments/exact-paths.ts'
import type { Context } from '../client/context.ts'
import { Failure, failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

/** The longest wait for the dry run that precedes a question. */
const DRY_RUN_MS = 20_000

/** Warns if `--dest` is empty, or if `--include` is given although nothing is excluded. */
export async function warnOfIdleFlags(context: Context, { source, dest, exclude = [] }: SendOrder): Promise<void> {
  if (dest === '') context.note('polycast: --dest is empty, so members write the source under its own name\n')
  if (exclude.length === 0 || !exclude.every((rule) => rule.startsWith('!'))) return
  const { IGNORE_FILE } = await import('../../agent/base/source-choice.ts')
  if (isAbsolute(source) && (await isThere(join(source, IGNORE_FILE)))) return
  const remedy = "to send nothing else, add --exclude '*' --include '*/' before it"
  context.note(`polycast: --include only makes an exception to --exclude or ${IGNORE_FILE}, so it leaves nothing out; ${remedy}\n`)
}

/** Refuses a release without any entry, which usually comes from a build that has failed. Errors: source-empty. */
export async function refuseEmptyRelease({ source: path, release, allowEmpty }: SendOrder): Promise<void> {
  if (release !== true || allowEmpty === true || !isAbsolute(path)) return
  // The agent reports a path that cannot be read.
  if ((await readdir(path).catch(() => undefined))?.length === 0) throw await failure('source-empty', { path })
}

/**
 * Guards against a directory without files, such as a failed build or a disk that is not mounted. A person at a terminal is asked if a
 * member would lose files. A script goes on, and gets the agent's warning. `path` is the order's source on this machine. Returns the order
 * to give. Errors: source-empty.
 */
export async function confirmIfEmpty(context: Context, order: SendOrder, path: string): Promise<SendOrder> {
  const { allowEmpty, dryRun, timeoutMs = 0 } = order
  // Some CI systems give their jobs a terminal at which nobody answers.
  const hasPerson = process.stdin.isTTY && process.stderr.isTTY && !context.isJson && !process.env['CI']
  if (allowEmpty === true || dryRun === true || !hasPerson || !isAbsolute(path) || !(await hasNoFiles(path))) return order
  const losers = await membersThatLose(context, order)
  if (losers.length === 0) return order
  const [{ askLine }, { namesText }, { timerDelayMs }] = await Promise.all([
    import('../terminal/question.ts'),
    import('../terminal/outcome-view.ts'),
    import('../../agent/base/time/clock.ts'),
  ])
  const question = `${printable(path)} has no files, so ${namesText(losers)} would lose theirs. Deliver it anyway? [y/N] `
  const patience = timeoutMs === 0 ? [] : [AbortSignal.timeout(timerDelayMs(timeoutMs))]
  // A question that is not answered counts as declined. The caller checks whether Ctrl-C was the cause.
  const answer = await askLine(question, AbortSignal.any([context.interrupted, ...patience])).catch(() => context.note('\n'))
  if (!/^y(es)?$/i.test(answer?.trim() ?? '')) throw await failure('source-empty', { path })
  return { ...order, allowEmpty: true }
}

/** Does a dry run of the order. Returns the members that would lose files, or that have too many files to finish the check in time. */
async function membersThatLose({ api, interrupted }: Context, { id: _id, ...order }: SendOrder): Promise<string[]> {
  const body = { ...order, dryRun: true, allowEmpty: true, timeoutMs: Math.min(order.timeoutMs || Infinity, DRY_RUN_MS) }
  const losers: string[] = []
  try {
    for await (const event of api.lines('POST /v1/deliveries', { body, signal: interrupted })) {
      if (event.event !== 'receipt') continue
      const { member, preview, error } = event.receipt
      const isStillLooking = error?.code === 'delivery-timeout' && error.params['have'] === error.params['total']
      if ((preview?.removed.count ?? 0) > 0 || isStillLooking) losers.push(member)
    }
  } catch (error) {
    // If the dry run is refused, the real order will be refused too, and reports the error then.
    if (!(error instanceof Failure)) throw error
  }
  return losers
}

async function hasNoFiles(directory: string): Promise<boolean> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => undefined)
  if (entries?.every((entry) => entry.isDirectory()) !== true) return false
  for (const { name } of entries) if (!(await hasNoFiles(join(directory, name)))) return false
  return true
}

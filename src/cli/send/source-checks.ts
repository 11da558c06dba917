/** Catches the orders that probably do not mean what they say, before `send` gives them. */
import { readdir } from 'node:fs/promises'
import { isAbsolute, join } from 'node:path'
import type { Receipt } from '../../agent/deliveries/orders/delivery-info.ts'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { isThere } from '../arguments/exact-paths.ts'
import type { Context } from '../client/context.ts'
import { Failure, failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

/** Gives an order, and returns its receipts. */
type Receipts = (order: SendOrder) => Promise<Receipt[]>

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
 * Asks a person at a terminal before an order that would cost members their files by a likely mistake. A script goes on, and gets a
 * warning. `path` is the order's source on this machine. Returns the order to give. Errors: source-empty, usage.
 */
export async function confirmLosses(
  context: Context,
  order: SendOrder,
  path: string,
  receiptsOf: Receipts = (dry) => receiptsFromAgent(context, dry),
): Promise<SendOrder> {
  const { allowEmpty, dryRun, placing } = order
  // Some CI systems give their jobs a terminal at which nobody answers.
  const hasPerson = process.stdin.isTTY && process.stderr.isTTY && !context.isJson && !process.env['CI']
  if (allowEmpty === true || dryRun === true || !hasPerson) return order
  const { id: _id, ...unnamed } = order
  const dry = { ...unnamed, dryRun: true, allowEmpty: true, timeoutMs: Math.min(order.timeoutMs || Infinity, DRY_RUN_MS) }
  if (isAbsolute(path) && (await hasNoFiles(path))) return confirmEmpty(context, order, path, await receiptsOf(dry))
  if (placing?.delete === true && placing.maxDelete === undefined && order.release !== true)
    await confirmDelete(context, order, await receiptsOf(dry))
  return order
}

/** Guards against a directory without files, such as a failed build or a disk that is not mounted. */
async function confirmEmpty(context: Context, order: SendOrder, path: string, dryRun: readonly Receipt[]): Promise<SendOrder> {
  // A member that has too many files to finish the check in time counts too.
  const loses = ({ preview, error }: Receipt): boolean =>
    (preview?.removed.count ?? 0) > 0 || (error?.code === 'delivery-timeout' && error.params['have'] === error.params['total'])
  const losers = dryRun.filter(loses)
  if (losers.length === 0) return order
  if (!(await isConfirmed(context, order, `${printable(path)} has no files, so ${await membersOf(losers)} would lose theirs.`)))
    throw await failure('source-empty', { path })
  return { ...order, allowEmpty: true }
}

/** Guards against `--delete` in the directory above the one that was meant. */
async function confirmDelete(context: Context, order: SendOrder, dryRun: readonly Receipt[]): Promise<void> {
  const losers = dryRun.filter(({ preview }) => preview?.warning !== undefined)
  if (losers.length === 0) return
  if (!(await isConfirmed(context, order, `On ${await membersOf(losers)}, ${printable(losers[0]!.preview!.warning!)}`)))
    throw await failure('usage', { reason: 'Nothing was delivered. --dry-run lists the removals, and --max-delete 100% allows them.' })
}

async function membersOf(receipts: readonly Receipt[]): Promise<string> {
  return (await import('../terminal/outcome-view.ts')).namesText(receipts.map(({ member }) => member))
}

async function isConfirmed(context: Context, { timeoutMs = 0 }: SendOrder, danger: string): Promise<boolean> {
  const [{ askLine }, { timerDelayMs }] = await Promise.all([import('../terminal/question.ts'), import('../../agent/base/time/clock.ts')])
  const patience = timeoutMs === 0 ? [] : [AbortSignal.timeout(timerDelayMs(timeoutMs))]
  // A question that is not answered counts as declined. The caller checks whether Ctrl-C was the cause.
  const asking = askLine(`${danger} Deliver it anyway? [y/N] `, AbortSignal.any([context.interrupted, ...patience]))
  return /^y(es)?$/i.test((await asking.catch(() => context.note('\n')))?.trim() ?? '')
}

async function receiptsFromAgent({ api, interrupted }: Context, body: SendOrder): Promise<Receipt[]> {
  const receipts: Receipt[] = []
  try {
    for await (const event of api.lines('POST /v1/deliveries', { body, signal: interrupted }))
      if (event.event === 'receipt') receipts.push(event.receipt)
  } catch (error) {
    // If the dry run is refused, the real order will be refused too, and reports the error then.
    if (!(error instanceof Failure)) throw error
  }
  return receipts
}

async function hasNoFiles(directory: string): Promise<boolean> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => undefined)
  if (entries?.every((entry) => entry.isDirectory()) !== true) return false
  for (const { name } of entries) if (!(await hasNoFiles(join(directory, name)))) return false
  return true
}

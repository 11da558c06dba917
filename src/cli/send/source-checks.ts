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

const NO_ANSWER = Symbol('no answer')
type Answer = string | undefined | typeof NO_ANSWER

/** The longest wait for the dry run that precedes a question. */
const DRY_RUN_MS = 20_000
/** If the input ends sooner than this, nobody has read the question and pressed Ctrl-D. */
const READING_MS = 500

/** Warns of flags that have no effect: those that the table names, an empty `--dest`, and `--include` although nothing is excluded. */
export async function warnOfIdleFlags(context: Context, { source, dest, exclude = [] }: SendOrder, flags: object): Promise<void> {
  const { idleFlagNotes } = await import('./flag-rules.ts')
  for (const note of idleFlagNotes(source, flags)) context.note(`polycast: ${note}\n`)
  if (dest === '') context.note('polycast: --dest is empty, so members write the source under its own name\n')
  if (exclude.length === 0 || !exclude.every((rule) => rule.startsWith('!'))) return
  const { IGNORE_FILE } = await import('../../agent/base/source-choice.ts')
  if (isAbsolute(source) && (await isThere(join(source, IGNORE_FILE)))) return
  const remedy = "to send nothing else, add --exclude '*' --include '*/' before it"
  context.note(`polycast: --include only makes an exception to --exclude or ${IGNORE_FILE}, so it leaves nothing out; ${remedy}\n`)
}

/** Refuses a release without any entry, which usually comes from a build that has failed. Errors: source-empty. */
export async function refuseEmptyRelease({ source: path, sources, release, allowEmpty }: SendOrder): Promise<void> {
  if (release !== true || allowEmpty === true || sources !== undefined || !isAbsolute(path)) return
  // The agent reports a path that cannot be read.
  if ((await readdir(path).catch(() => undefined))?.length === 0) throw await failure('source-empty', { path })
}

/**
 * Asks a person at a terminal before an order that would cost members their files by a likely mistake. A script goes on, and gets a
 * warning. `local` is the order before any upload, with its paths on this machine. Returns the order to give. Errors: source-empty, usage.
 */
export async function confirmLosses(
  context: Context,
  order: SendOrder,
  local: SendOrder,
  receiptsOf: Receipts = (dry) => receiptsFromAgent(context, dry),
): Promise<SendOrder> {
  const { allowEmpty, dryRun, placing } = order
  // Some CI systems give their jobs a terminal at which nobody answers.
  const hasPerson = process.stdin.isTTY && process.stderr.isTTY && !context.isJson && !process.env['CI']
  if (allowEmpty === true || dryRun === true || !hasPerson) return order
  const { id: _id, ...unnamed } = order
  const dry = { ...unnamed, dryRun: true, allowEmpty: true, timeoutMs: Math.min(order.timeoutMs || Infinity, DRY_RUN_MS) }
  const { pathsOf } = await import('../../agent/base/source-choice.ts')
  const paths = isAbsolute(local.source) ? pathsOf(local.source, local) : []
  if (paths.length > 0 && (await Promise.all(paths.map(hasNoFiles))).every(Boolean))
    return confirmEmpty(context, order, paths.join(', '), await receiptsOf(dry))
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
  const question = `${printable(path)} has no files, so ${await membersOf(losers)} would lose theirs. Deliver it anyway? [y/N] `
  if (!isYes(await answerTo(context, question, order.timeoutMs))) throw await failure('source-empty', { path })
  return { ...order, allowEmpty: true }
}

/** Guards against `--delete` in the directory above the one that was meant. A script whose input has ended is not stopped. */
async function confirmDelete(context: Context, order: SendOrder, dryRun: readonly Receipt[]): Promise<void> {
  const losers = dryRun.filter(({ preview }) => preview?.warning !== undefined)
  if (losers.length === 0) return
  const danger = `On ${await membersOf(losers)}, ${printable(losers[0]!.preview!.warning!)}`
  const askedAt = performance.now()
  const answer = await answerTo(context, `${danger} Deliver it anyway? [y/N] `, order.timeoutMs)
  const isUnattended = answer === undefined && performance.now() - askedAt < READING_MS
  if (context.interrupted.aborted || !(isUnattended || isYes(answer)))
    throw await failure('usage', { reason: 'Nothing was delivered. --dry-run lists the removals, and --max-delete 100% allows them.' })
}

async function membersOf(receipts: readonly Receipt[]): Promise<string> {
  return (await import('../terminal/outcome-view.ts')).namesText(receipts.map(({ member }) => member))
}

/** Undefined if the input has ended. `NO_ANSWER` after Ctrl-C, or after `waitMs` unless that is 0. */
async function answerTo(context: Context, question: string, waitMs = 0): Promise<Answer> {
  const [{ askLine }, { timerDelayMs }] = await Promise.all([import('../terminal/question.ts'), import('../../agent/base/time/clock.ts')])
  const patience = waitMs === 0 ? [] : [AbortSignal.timeout(timerDelayMs(waitMs))]
  const answer = await askLine(question, AbortSignal.any([context.interrupted, ...patience])).catch((): Answer => NO_ANSWER)
  if (typeof answer !== 'string') context.note('\n')
  return answer
}

function isYes(answer: Answer): boolean {
  return typeof answer === 'string' && /^y(es)?$/i.test(answer.trim())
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

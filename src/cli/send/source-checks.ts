/** Catches the orders that probably do not mean what they say, before `send` gives them. */
import { readdir } from 'node:fs/promises'
import { isAbsolute, join } from 'node:path'
import type { SendOrder } from '../../agent/deliveries/orders/order-requests.ts'
import { isThere } from '../arguments/exact-paths.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'

/** Warns of an empty destination, and of exceptions without a rule that they could be exceptions to. */
export async function warnOfIdleFlags(context: Context, { source, dest, exclude = [] }: SendOrder): Promise<void> {
  if (dest === '') context.note('polycast: --dest is empty, so members write the source under its own name\n')
  if (exclude.length === 0 || !exclude.every((rule) => rule.startsWith('!'))) return
  const { IGNORE_FILE } = await import('../../agent/base/source-choice.ts')
  if (isAbsolute(source) && (await isThere(join(source, IGNORE_FILE)))) return
  const remedy = "to send nothing else, add --exclude '*' --include '*/' before it"
  context.note(`polycast: --include only makes an exception to --exclude or ${IGNORE_FILE}, so it leaves nothing out; ${remedy}\n`)
}

/**
 * Guards against a directory without files, such as a failed build or a disk that is not mounted. An empty release is refused, and a person
 * at a terminal is asked. A script goes on, and gets the agent's warning. Returns the order to give. Errors: source-empty.
 */
export async function confirmIfEmpty(context: Context, order: SendOrder): Promise<SendOrder> {
  const { source: path, release, allowEmpty, dryRun } = order
  if (allowEmpty === true || !isAbsolute(path)) return order
  // The agent reports a path that cannot be read.
  if (release === true && (await readdir(path).catch(() => undefined))?.length === 0) throw await failure('source-empty', { path })
  // Some CI systems give their jobs a terminal at which nobody answers.
  const hasPerson = process.stdin.isTTY && process.stderr.isTTY && !context.isJson && !process.env['CI']
  if (dryRun === true || !hasPerson || !(await hasNoFiles(path))) return order
  const { askLine } = await import('../terminal/question.ts')
  const question = `${printable(path)} has no files, so the members would lose theirs. Deliver it anyway? [y/N] `
  if (!/^y(es)?$/i.test((await askLine(question, context.interrupted))?.trim() ?? '')) throw await failure('source-empty', { path })
  return { ...order, allowEmpty: true }
}

async function hasNoFiles(directory: string): Promise<boolean> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => undefined)
  if (entries?.every((entry) => entry.isDirectory()) !== true) return false
  for (const { name } of entries) if (!(await hasNoFiles(join(directory, name)))) return false
  return true
}

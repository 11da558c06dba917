/** How the command line fails: with the same errors as the API, in words on standard error or as JSON, and an exit code. */
import type { ErrorParams, ErrorBody } from '../../system/errors.ts'
import type { ErrorCode } from '../../system/error-table.ts'
import { printable } from '../terminal/formatting.ts'

/** A failure that is reported as it stands. */
export class Failure extends Error {
  readonly body: ErrorBody

  constructor(body: ErrorBody) {
    super(body.message)
    this.body = body
  }

  get exitCode(): number {
    return this.body.exitCode ?? 1
  }
}

/** Creates a failure of the command line itself. It comes from the agent's table of errors, which is loaded on first use. */
export async function failure<Code extends ErrorCode>(code: Code, params: ErrorParams<Code>): Promise<Failure> {
  const { fail, serialiseError } = await import('../../system/errors.ts')
  return new Failure(serialiseError(fail(code, params)))
}

/** Whether a thrown value is a failure with one of these codes. */
export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof Failure && codes.some((code) => code === error.body.code)
}

/** For `catch`: turns a failure with one of these codes into undefined, and throws any other again. */
export function ignoring(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error
  }
}

/** Converts any thrown value to a failure. */
export async function asFailure(error: unknown): Promise<Failure> {
  if (error instanceof Failure) return error
  const { serialiseError } = await import('../../system/errors.ts')
  return new Failure(serialiseError(error))
}

/** Formats an error for people: the failure and its cause, then the advice. */
export function explain({ message, advice }: ErrorBody): string {
  return `polycast: ${printableLines(message)}\n${advice === '' ? '' : `  ${printableLines(advice)}\n`}`
}

/**
 * Marks every line after the first as a quotation. A message may come from another machine, and one of its lines could
 * otherwise be mistaken for a receipt.
 */
function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n  | ')
}

/** The exit code of an interrupted command. By the shells' convention, it is 128 plus the number of SIGINT. */
export const INTERRUPTED = 130

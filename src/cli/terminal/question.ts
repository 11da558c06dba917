/** Asks the person at the terminal. */
import { createInterface } from 'node:readline/promises'
import { unlessAborted } from '../../agent/base/waiting.ts'

/** Reads a line; undefined after Ctrl-D. The terminal itself edits the line, so Ctrl-C stays a signal. Rejects when `signal` aborts. */
export async function askLine(question: string, signal: AbortSignal): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin, terminal: false })
  process.stderr.write(question)
  try {
    return (await unlessAborted(lines[Symbol.asyncIterator]().next(), signal)).value as string | undefined
  } finally {
    lines.close()
  }
}

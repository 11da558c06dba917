/** Asks the person at the terminal. */
import { openSync } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import { ReadStream } from 'node:tty'
import { unlessAborted } from '../../system/waiting.ts'

/** Reads a line; undefined after Ctrl-D. The terminal itself edits the line, so Ctrl-C stays a signal. Rejects when `signal` aborts. */
export async function askLine(question: string, signal: AbortSignal): Promise<string | undefined> {
  const input = terminalInput()
  if (input === undefined) return undefined
  // In a pipeline, sudo passes keys on only once its command has read the terminal or set its mode. Node waits without reading.
  if (input !== process.stdin) input.setRawMode(true).setRawMode(false)
  const lines = createInterface({ input, terminal: false })
  process.stderr.write(question)
  try {
    return (await unlessAborted(lines[Symbol.asyncIterator]().next(), signal)).value
  } finally {
    lines.close()
    if (input !== process.stdin) input.destroy()
  }
}

/** Whether there is a terminal to ask at, even if standard input is a pipe. */
export function canAsk(): boolean {
  const input = terminalInput()
  if (input !== process.stdin) input?.destroy()
  return input !== undefined
}

/**
 * Reads a line without showing it. The terminal is used even if standard input is a pipe. Resolves with undefined if there is none, or
 * after Ctrl-D. The terminal sends no signals meanwhile, so Ctrl-C calls `interrupt`. Rejects when `signal` aborts.
 */
export async function askSecret(question: string, signal: AbortSignal, interrupt: () => void): Promise<string | undefined> {
  const input = process.stderr.isTTY ? terminalInput() : undefined
  if (input === undefined) return undefined
  const lines = createInterface({ input, terminal: true, historySize: 0 }).on('SIGINT', interrupt)
  process.stderr.write(question)
  try {
    return (await unlessAborted(lines[Symbol.asyncIterator]().next(), signal)).value
  } finally {
    lines.close()
    if (input !== process.stdin) input.destroy()
    process.stderr.write('\n')
  }
}

function terminalInput(): ReadStream | undefined {
  try {
    return process.stdin.isTTY ? process.stdin : new ReadStream(openSync('/dev/tty', 'r'))
  } catch {
    return undefined // The process has no controlling terminal.
  }
}

/** Runs commands of the CLI, and reads the lines of JSON that commands and the API give. */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { MAIN } from '../../testing/cluster.ts'

export interface Command {
  /** The exit code is null after a signal. `complaint` is the end of its standard error. */
  readonly ended: Promise<{ readonly exitCode: number | null; readonly complaint: string }>
  readonly kill: (signal: NodeJS.Signals) => void
}

const COMPLAINT_CHARACTERS = 500

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** Starts a command with `--json`. `launcher` is the prefix that puts it on a member's host. */
export function startCommand<Line>(launcher: readonly string[], words: readonly string[], hear: (line: Line) => void): Command {
  const [program, ...args] = [...launcher, process.execPath, MAIN, ...words, '--json']
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  running.add(child)
  let complaint = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (complaint = (complaint + text).slice(-COMPLAINT_CHARACTERS)))
  onJsonLines(child.stdout, hear)
  const ended = once(child, 'close').then(([exitCode]) => {
    running.delete(child)
    return { exitCode: exitCode as number | null, complaint }
  })
  return { ended, kill: (signal) => void child.kill(signal) }
}

export function onJsonLines<Line>(input: Readable, hear: (line: Line) => void): void {
  const lines = createInterface({ input })
  // The caller sees the end of a broken stream.
  lines.on('error', () => undefined)
  lines.on('line', (text) => {
    let line: Line
    try {
      line = JSON.parse(text) as Line
    } catch {
      return // The writer was killed in the middle of this line.
    }
    hear(line)
  })
}

/** Reads the end of a log from outside the agent: from journald, from a file, or from a pipe. Each reader keeps a bounded tail. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createReadStream, existsSync } from 'node:fs'
import { readlink, stat } from 'node:fs/promises'
import { addAbortSignal } from 'node:stream'
import type { Readable } from 'node:stream'
import { errnoOf } from '../../../system/errno.ts'
import { logFileIn, rotatedFileOf } from '../startup/background-log.ts'
import { findHolder } from '../../transfer/store/lock.ts'

const MAX_LOG_BYTES = 4 * 1024 * 1024
const MAX_JOURNAL_LINES = 5000

/** The last lines of a unit's journal. Rejects with the reason where there are none. */
export async function journalLines(unit: string, signal: AbortSignal): Promise<string[]> {
  const flags = [`--unit=${unit}`, `--lines=${MAX_JOURNAL_LINES}`, '--output=short-iso', '--all', '--quiet', '--no-pager']
  const child = spawn('journalctl', flags, { stdio: ['ignore', 'pipe', 'ignore'], signal, killSignal: 'SIGKILL' })
  const [lines, [code]] = await Promise.all([streamLines(child.stdout, signal), once(child, 'close') as Promise<[number | null]>]).catch(
    (error: unknown) => {
      throw errnoOf(error) === 'ENOENT' ? new Error('this machine has no journalctl') : error
    },
  )
  if (lines.some((line) => line !== '')) return lines
  throw new Error(`journalctl ${code === 0 ? 'shows this user' : `failed with ${code}, and gave`} no lines of the unit ${unit}`)
}

/** The last lines of a regular file. */
export async function fileLines(path: string, signal: AbortSignal): Promise<string[]> {
  const found = await stat(path)
  if (!found.isFile()) throw new Error('it is not a regular file; --log - reads a pipe')
  const start = Math.max(0, found.size - MAX_LOG_BYTES)
  return (await streamLines(createReadStream(path, { start }), signal)).slice(start > 0 ? 1 : 0)
}

/** The last lines of a stream. */
export async function streamLines(stream: Readable, signal: AbortSignal): Promise<string[]> {
  const pieces: Buffer[] = []
  let bytes = 0
  let isCut = false
  for await (const piece of addAbortSignal(signal, stream) as AsyncIterable<Buffer>) {
    pieces.push(piece)
    for (bytes += piece.length; bytes - pieces[0]!.length >= MAX_LOG_BYTES; isCut = true) bytes -= pieces.shift()!.length
  }
  // The rest of a line that was cut could look like a line of its own.
  return Buffer.concat(pieces)
    .toString()
    .split('\n')
    .slice(isCut ? 1 : 0)
}

/** The file that the agent of a data directory logs to. That of `polycast up` is also found after the agent's end. */
export async function findLogFile(directory: string): Promise<string | undefined> {
  return (await standardErrorOf(directory)) ?? [logFileIn(directory)].find((path) => existsSync(path))
}

/** The older lines of the log of `polycast up`, if it was rotated. */
export function findRotatedFile(directory: string): string | undefined {
  return [rotatedFileOf(logFileIn(directory))].find((path) => existsSync(path))
}

/** The standard error of the running agent, if it is a file that this user can see. */
async function standardErrorOf(directory: string): Promise<string | undefined> {
  try {
    const pid = findHolder(directory)
    const path = pid === undefined ? undefined : await readlink(`/proc/${pid}/fd/2`)
    return path !== undefined && (await stat(path)).isFile() ? path : undefined
  } catch {
    return undefined // It logs to a pipe or a socket, or is another user's.
  }
}

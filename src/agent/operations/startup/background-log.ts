/**
 * The log of an agent that `polycast up` or `polycast restart` runs in the background, and its rotation.
 *
 * The file is the agent's standard output and standard error, so it also gets the trace of a crash. Without koffi these descriptors
 * cannot be given another file. So the log is copied and then truncated, as by logrotate's `copytruncate`.
 */
import { closeSync, constants, copyFileSync, createReadStream, fstatSync, openSync, rmSync, statSync, truncateSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { readSystemFile } from '../../../system/memory/process-limits.ts'

const MAX_LOG_BYTES = 8 * 1024 * 1024

/** The path of the log. No other agent has this file. */
export function logFileIn(dataDirectory: string): string {
  return join(dataDirectory, 'agent.log')
}

/** The path of the lines that the last rotation took out of a log. */
export function rotatedFileOf(log: string): string {
  return `${log}.1`
}

/** The text that a log has gained since it had `bytes`, even if it was rotated meanwhile. Rejects with errno errors. */
export async function logSince(log: string, bytes: number): Promise<string> {
  const isRotated = (await stat(log)).size < bytes
  // There is no copy if the disk was full.
  const rotated = isRotated ? await text(createReadStream(rotatedFileOf(log), { start: bytes })).catch(() => '') : ''
  return rotated + (await text(createReadStream(log, { start: isRotated ? 0 : bytes })))
}

/**
 * Rotates the log now if it is too long, and returns a function that does so again. Neither throws. Nothing is done unless `descriptor`
 * appends to the log: without O_APPEND, its next write would give the truncated file its old length again.
 */
export function logRotation(log: string, descriptor: number, maxBytes: number = MAX_LOG_BYTES): () => void {
  const flags = /^flags:\s*(\d+)/m.exec(readSystemFile(`/proc/self/fdinfo/${descriptor}`))?.[1]
  if (flags !== undefined && (Number.parseInt(flags, 8) & constants.O_APPEND) === 0) return () => undefined
  const rotate = (): void => {
    try {
      const { size, ino, dev } = fstatSync(descriptor)
      const named = size < maxBytes ? undefined : statSync(log, { throwIfNoEntry: false })
      if (named?.ino !== ino || named.dev !== dev) return
      // This changes nothing, and fails before the copy if the log cannot be truncated, as after `chattr +a`.
      closeSync(openSync(log, 'r+'))
      copyAside(log)
      truncateSync(log)
    } catch {
      // The log cannot be changed. That must not stop the agent.
    }
  }
  rotate()
  return rotate
}

/** The earlier copy goes first, so that a full disk has room for the new one. */
function copyAside(log: string): void {
  try {
    rmSync(rotatedFileOf(log), { force: true })
    copyFileSync(log, rotatedFileOf(log), constants.COPYFILE_EXCL)
  } catch {
    // The lines are given up, because the log would otherwise take the last room on the disk. Node removes a partial copy.
  }
}

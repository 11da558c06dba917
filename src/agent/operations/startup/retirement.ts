/**
 * The mark of a machine that `polycast leave` has retired. Its agent still starts, as a service does at a boot, but stays out of the
 * cluster until `polycast up` or `polycast join` brings it back. The mark holds the id of the boot in which the machine left.
 *
 * A word after the id allows a secured machine to return by its seeds. Without that word, only the option `join` brings it back at a start.
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fromErrno } from '../../../system/errno.ts'
import { readSystemFile } from '../../../system/memory/process-limits.ts'

export interface Retirement {
  /** An agent that starts now was not started by a reboot. */
  readonly isSameBoot: boolean
  readonly mayReturnBySeeds: boolean
}

const MAY_RETURN = 'may-return\n'

/** Undefined unless the machine is retired. */
export async function readRetirement(dataDirectory: string): Promise<Retirement | undefined> {
  // If the directory cannot be read, another step of the start fails with a better message.
  const mark = await readFile(markIn(dataDirectory), 'utf8').catch(() => undefined)
  if (mark === undefined) return undefined
  return { isSameBoot: mark.replace(MAY_RETURN, '') === bootId(), mayReturnBySeeds: mark.endsWith(MAY_RETURN) }
}

/**
 * Marks the machine as retired. The file is written in place, so that even on a full disk an empty mark is left.
 * Errors: data-dir-unusable, no-space.
 */
export async function markRetired(dataDirectory: string): Promise<void> {
  await change(dataDirectory, (path) => writeFile(path, bootId() + MAY_RETURN, { flush: true }))
}

/** Errors: data-dir-unusable. */
export async function endRetirement(dataDirectory: string): Promise<void> {
  await change(dataDirectory, (path) => rm(path, { force: true }))
}

async function change(dataDirectory: string, work: (path: string) => Promise<void>): Promise<void> {
  const path = markIn(dataDirectory)
  await work(path).catch((error: unknown) => Promise.reject(fromErrno(error, { doing: 'data-dir', path })))
}

function markIn(dataDirectory: string): string {
  return join(dataDirectory, 'gossip', 'retired')
}

function bootId(): string {
  return readSystemFile('/proc/sys/kernel/random/boot_id')
}

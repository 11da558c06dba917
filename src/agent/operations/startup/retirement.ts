/**
 * The mark of a machine that `polycast leave` has retired. Its agent still starts, as a service does at a boot, but stays out of the
 * cluster until `polycast up` or `polycast join` brings it back. The mark holds the id of the boot in which the machine left.
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fromErrno } from '../../base/errno.ts'
import { readSystemFile } from '../../base/process-limits.ts'

/** Undefined unless the machine is retired. `isSameBoot` means that an agent which starts now was not started by a reboot. */
export async function readRetirement(dataDirectory: string): Promise<{ readonly isSameBoot: boolean } | undefined> {
  // If the directory cannot be read, another step of the start fails with a better message.
  const mark = await readFile(markIn(dataDirectory), 'utf8').catch(() => undefined)
  return mark === undefined ? undefined : { isSameBoot: mark === bootId() }
}

/**
 * Marks the machine as retired. The file is written in place, so that even on a full disk an empty mark is left.
 * Errors: data-dir-unusable, no-space.
 */
export async function markRetired(dataDirectory: string): Promise<void> {
  await change(dataDirectory, (path) => writeFile(path, bootId(), { flush: true }))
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

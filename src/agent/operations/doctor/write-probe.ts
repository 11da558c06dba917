/** The doctor's check that the disk of the data directory still takes writes. */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, explainErrno, isDiskFault } from '../../../system/errno.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import type { Finding } from '../../cluster/gossip/examination/findings.ts'

/** A busy disk must not delay the answer to a doctor. */
const PATIENCE_MS = 500

/** Makes a probe that writes a small file. It gives the errno if the disk is read-only or fails, and never rejects. */
export function writeProbe(directory: string, write: typeof writeFile = writeFile): () => Promise<string | undefined> {
  const path = join(directory, 'write-probe')
  let running: Promise<void> | undefined
  return async () => {
    // Callers share one write, so a disk that hangs keeps only one thread.
    running ??= write(path, '\n', { flush: true })
      .finally(() => rm(path, { force: true }))
      .finally(() => (running = undefined))
    const errno = await within(systemClock, PATIENCE_MS, running).then(() => undefined, errnoOf)
    return isDiskFault(errno) ? errno : undefined
  }
}

export function diskFaultFindings(name: string, errno: string | undefined): Finding[] {
  if (errno === undefined) return []
  const sentence = `${name} cannot write to its data directory, so deliveries to it fail: ${explainErrno(errno)}.`
  const advice = `Look for disk errors with dmesg on ${name}. Repair the file system, mount it for writing, and run polycast restart.`
  return [{ code: 'data-dir-unwritable', severity: 'problem', sentence, evidence: [], advice }]
}

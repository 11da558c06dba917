/**
 * Lets an agent start while the last one on its data directory is still stopping. That one tells the cluster that it has left about two
 * seconds before it ends, and a script that starts the next one at this news would otherwise fail on the lock.
 */
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { findHolder } from '../../transfer/store/lock.ts'

/** It holds the process id of an agent that has begun to stop. */
const MARK = 'lock.stopping'
const POLL_MS = 50

/** Never rejects: without the mark, as on a full disk, the next agent only does not wait. */
export function markStopping(directory: string): Promise<void> {
  return writeFile(join(directory, MARK), String(process.pid)).catch(() => undefined)
}

/** Waits for at most `limitMs` while the holder of the directory's lock is stopping. Never rejects: taking the lock reports any fault. */
export async function untilLastAgentStopped(directory: string, limitMs: number): Promise<void> {
  const path = join(directory, MARK)
  try {
    const pid = Number(await readFile(path, 'utf8'))
    for (let waitedMs = 0; findHolder(directory) === pid; waitedMs += POLL_MS) {
      if (waitedMs >= limitMs) return
      await sleep(POLL_MS)
    }
    await rm(path)
  } catch {
    // Usually there is no mark, because this is the first start or the last agent has crashed.
  }
}

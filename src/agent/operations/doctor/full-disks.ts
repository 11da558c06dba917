/** The doctor's check of the disks that deliveries write to. */
import { formatBytes } from '../../../core/lib/quantities.ts'
import { systemClock } from '../../../system/time/clock.ts'
import { within } from '../../../system/waiting.ts'
import type { Finding } from '../../cluster/gossip/examination/findings.ts'
import { diskSpace } from '../../transfer/store/space/free-space.ts'
import type { FullDisk } from './consultation.ts'
import { findHung } from '../../../system/mounts/hung-disks.ts'
import { freeInodes } from '../../../outputs/mounts/inodes.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

/** A disk counts as full if it has less than both of these free. */
const MIN_FREE_BYTES = 64 * 1024 * 1024
const MIN_FREE_SHARE = 0.01
/** A network file system that is down never answers. */
const PATIENCE_MS = 1000

/** The first of these directories whose disk is full. Never rejects. */
export async function fullDiskAmong(paths: readonly string[]): Promise<FullDisk | undefined> {
  const looks = paths.map(async (path) => {
    const looking = findHung(path, false).then((hung) => (hung === undefined ? fullDiskAt(path) : undefined))
    return within(systemClock, PATIENCE_MS, looking).catch(() => undefined)
  })
  return (await Promise.all(looks)).find((disk) => disk !== undefined)
}

/** Undefined if the disk has room. Rejects with errno errors. */
export async function fullDiskAt(path: string): Promise<FullDisk | undefined> {
  const { freeBytes, totalBytes } = await diskSpace(path)
  if (freeBytes < Math.min(MIN_FREE_BYTES, MIN_FREE_SHARE * totalBytes)) return { path, freeBytes }
  return freeInodes(await pooled.statfs(path)) === 0 ? { path, freeBytes, lacksInodes: true } : undefined
}

export function diskFindings(name: string, disk: FullDisk | undefined): Finding[] {
  if (disk === undefined) return []
  const sentence = `A disk of ${name} is full, so deliveries to it may fail.`
  const advice = `Free space on ${name}. polycast content gc there removes the contents that nothing needs.`
  const evidence = `${disk.path} has ${formatBytes(disk.freeBytes)} free${disk.lacksInodes === true ? ', but no inodes (df -i)' : ''}`
  return [{ code: 'disk-full', severity: 'problem', sentence, evidence: [evidence], advice }]
}

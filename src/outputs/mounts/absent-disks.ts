/** Finds the file systems that /etc/fstab lists and that are not mounted. Files below such a mount point land on the disk above it. */
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { trace } from '../../system/mounts/hung-disks.ts'
import { pathOfField } from '../../system/mounts/mount-table.ts'
import type { Mounts } from './mounts.ts'

/**
 * The mount points in the text of an fstab(5), read as Latin-1. Those with `noauto` are left out, since they may well be absent.
 * Those of an automounter are in the table of mounts for as long as it runs.
 */
export function mountPointsIn(fstab: string): string[] {
  return fstab.split('\n').flatMap((line) => {
    const [source = '', point = '', type = '', options = ''] = line.replace(/^[ \t]+/, '').split(/[ \t\r]+/)
    const isMount = !source.startsWith('#') && point.startsWith('/') && type !== 'swap' && type !== 'ignore'
    return isMount && !options.split(',').includes('noauto') ? posix.resolve(pathOfField(point)) : []
  })
}

/** The real paths of this machine's listed mount points that have nothing mounted. */
export async function absentDisks(mounts: Mounts): Promise<string[]> {
  // Without a table of mounts, every disk would look absent.
  if (!mounts.has('/')) return []
  const listed = mountPointsIn(readFstab())
  const traces = await Promise.all(listed.filter((point) => !mounts.has(point)).map(trace))
  return traces.flatMap(({ real, hung }) => (hung === undefined && !mounts.has(real) ? real : []))
}

function readFstab(): string {
  try {
    return readFileSync('/etc/fstab', 'latin1')
  } catch {
    // A container may have no such file.
    return ''
  }
}

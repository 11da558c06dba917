/**
 * Checks a destination before its content is there, so that nothing is fetched for a destination that cannot be written. The output repeats
 * all checks, because the machine may change in the meantime.
 */
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path/posix'
import { allows } from '../core/lib/hazards/hazard-table.ts'
import { Directory, isWithin } from '../system/files/directory.ts'
import { about, notWritable, OutputFailure } from '../system/failures.ts'
import { lookAt, type Look } from '../system/files/look.ts'
import { absentDisks } from './mounts/absent-disks.ts'
import { Mounts } from './mounts/mounts.ts'
import type { Placing } from './placing.ts'
import { orderedRights } from './disk/rights.ts'
import { pooled } from '../system/mounts/pool-calls.ts'

/**
 * Rejects, as an output would, if the destination cannot be written. Its parent directory must exist. `isTree` is undefined while it is
 * unknown whether the content is a directory.
 */
export async function checkDestination(path: string, isTree: boolean | undefined, placing: Placing = {}): Promise<void> {
  await orderedRights(placing, 0, path)
  await about(path, async () => {
    await using parent = await Directory.open(dirname(path))
    const name = basename(path)
    const found = await lookAt(parent.at(name))
    const real = join(parent.real, name)
    if (found !== undefined) checkKind(real, found, isTree)
    // An excluded mount stays, and the directory is then updated file by file.
    if (found?.kind === 'directory' && placing.replace === true && placing.spare === undefined) checkUnmounted(real, Mounts.read())
    // An existing file may already match the content. The directory then need not be writable.
    if (found === undefined) await pooled.access(parent.at('.'), fs.constants.W_OK)
  })
}

/** Refuses a path below the mount point of an absent disk, before a directory is made there. */
export async function checkDiskIsThere(path: string, placing: Placing | undefined): Promise<void> {
  const point = allows(placing, 'disk-not-mounted') ? undefined : (await absentDisks(Mounts.read())).find((one) => isWithin(one, path))
  if (point !== undefined) throw OutputFailure.refused({ code: 'disk-not-mounted', params: { path: point } })
}

/** Refuses to replace a special file, or to replace a directory with a file. */
export function checkKind(path: string, found: Look, isTree: boolean | undefined): void {
  if (found.kind === 'other') throw notWritable(path, 'there is a device, a pipe or a socket, which no delivery replaces')
  if (found.kind === 'directory' && isTree === false) throw OutputFailure.refused({ code: 'dest-exists-as-directory', params: { path } })
}

/** Refuses to replace a directory whole if something is mounted at or below it. */
export function checkUnmounted(path: string, mounts: Mounts): void {
  const point = mounts.within(path)
  if (point !== undefined) throw notWritable(path, `it is to be replaced whole, and something is mounted at ${point}`)
}

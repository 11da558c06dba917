/**
 * Writes a complete content of the store to a path of this machine. src/outputs does the writing, for the command line too.
 * This module turns its failures into PolycastErrors, and removes the asides that a crash left next to a destination.
 */
import { constants } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Manifest } from '../../../core/content/manifest.ts'
import { namesIn } from '../../../system/files/directory.ts'
import { openTrusted } from '../../../outputs/disk/planted.ts'
import { EarlyStage, type ArrivingSource, type RoomForStages } from '../../../outputs/early-stage.ts'
import { nativePath, type NativePath } from '../../../system/files/native-path.ts'
import type { OutputHost } from '../../../outputs/job.ts'
import { writeOutput as write, type OutputOptions, type Written } from '../../../outputs/output.ts'
import type { OutputSource } from '../../../outputs/output-source.ts'
import { removeTree } from '../../../outputs/removal.ts'
import { lookAt } from '../../../system/files/look.ts'
import { followCopy } from '../../../outputs/file-copy.ts'
import { wordedFailure } from '../../../system/output-failure.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

export type { OutputSource } from '../../../outputs/output-source.ts'
export type { OutputOptions, Written } from '../../../outputs/output.ts'

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants

/** Writes `source` to `dest`, an absolute path or one relative to the working directory. Rejects with a PolycastError. */
export async function writeOutput(
  source: OutputSource,
  dest: string,
  options: OutputOptions,
  host: OutputHost,
  early?: EarlyStage,
): Promise<Written> {
  try {
    return await write(source, dest, options, { ...host, followCopy }, early)
  } catch (error) {
    throw wordedFailure(error, dest)
  }
}

export function beginEarlyStage(
  source: ArrivingSource,
  dest: string,
  options: OutputOptions,
  host: OutputHost,
  room: RoomForStages,
): EarlyStage {
  // A directory is staged only at a vacant place. A file may replace another, whose record decides about its rights.
  const records = source.treeBytes === 0 ? host.records : undefined
  return new EarlyStage(source, dest, options, { ...host, followCopy, records }, room)
}

/** See `OutputHost.isContent`. The file has the length of the content. */
export async function matchesManifest(path: NativePath, findManifest: () => Manifest | undefined): Promise<boolean | undefined> {
  try {
    const manifest = findManifest()
    if (manifest?.isComplete !== true) return undefined
    await using handle = await pooled.open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    for (let chunk = 0; chunk < manifest.knownChunks; chunk++) {
      const bytes = Buffer.allocUnsafe(manifest.chunkBytes(chunk))
      const { bytesRead } = await handle.read(bytes, 0, bytes.length, manifest.chunkOffset(chunk))
      if (!manifest.verifyChunk(chunk, bytes.subarray(0, bytesRead))) return false
    }
    return true
  } catch {
    return undefined // The output then judges the file by its stamp.
  }
}

/**
 * Matches the names of asides. `old-` marks an aside that holds replaced files: a directory in which they keep their own names.
 * An aside with a stem is the replaced file itself. The stem is its final name, truncated if that is long.
 */
const ASIDE_NAME = /^\.(?<stem>.*\.)?polycast-(?<old>old-)?[0-9a-f]{8}$/s
const MAX_STEM_BYTES = 197

/** Removes a logged aside that a crash left at `path`. A replaced file in it is restored if its name is free. */
export async function clearAside(path: string): Promise<boolean> {
  const groups = ASIDE_NAME.exec(basename(path))?.groups
  if (groups === undefined) return true // not a name of ours: never touched
  if (!(await isThere(path))) return true
  await using parent = await openTrusted(dirname(path))
  const aside = basename(path)
  const stem = groups['stem']?.slice(0, -1)
  const restore = async (from: NativePath, name: string): Promise<void> => {
    if ((await lookAt(parent.at(name))) === undefined) await pooled.rename(from, parent.at(name))
  }
  if (groups['old'] !== undefined && stem !== undefined) {
    // A stem of this length may have been truncated, so the original name is unknown, and a person has to decide.
    if (Buffer.byteLength(stem) >= MAX_STEM_BYTES) return false
    await restore(parent.at(aside), stem)
  } else if (groups['old'] !== undefined && (await lookAt(parent.at(aside)))?.kind === 'directory') {
    await using old = await parent.child(aside)
    for (const name of await namesIn(old.at('.'))) await restore(old.at(name), name)
  }
  const isRemoved = await removeTree(parent, aside)
  // The journal forgets the aside next, and another power cut must not bring it back.
  await parent.sync()
  return isRemoved
}

async function isThere(path: string): Promise<boolean> {
  return (await lookAt(nativePath(path))) !== undefined
}

/** Damages files as a bad disk or its repair does. */
import fs from 'node:fs'
import path from 'node:path'
import { writeUnnoticed } from '#src/system/testing/rot.js'
import type { Random } from '#src/core/lib/random.js'

export const HARMS = ['rot', 'truncation', 'loss'] as const
export type Harm = (typeof HARMS)[number]

const ROTTEN_BYTES = 6

/** Does one harm to a file that is not empty. Half of the rot flips a single low bit, after which most text still parses. */
export function harm(file: string, how: Harm, random: Random): void {
  const bytes = fs.readFileSync(file)
  const at = random.below(Math.max(1, bytes.length))
  if (how === 'loss') return fs.unlinkSync(file)
  if (how === 'truncation') return fs.truncateSync(file, at)
  const isSlight = random.below(2) === 0
  const changed = bytes.subarray(at, at + (isSlight ? 1 : ROTTEN_BYTES)).map((byte) => byte ^ (isSlight ? 1 : 1 + random.below(255)))
  writeUnnoticed(file, changed, at)
}

/**
 * The agent's files that are not empty, by their kinds, the newest first. Two files are of one kind if their paths differ only in
 * hexadecimal names. The paths are relative, and delivered and rescued files are left out.
 */
export function filesByKind(dataDirectory: string): Map<string, string[]> {
  const files = filesBelow(dataDirectory, '').toSorted((a, b) => b.mtimeMs - a.mtimeMs)
  const kinds = new Map<string, string[]>()
  for (const { name } of files) {
    const kind = name.replaceAll(/[0-9a-f]{8,}/g, 'ID')
    kinds.set(kind, [...(kinds.get(kind) ?? []), name])
  }
  return kinds
}

function filesBelow(top: string, name: string): { name: string; mtimeMs: number }[] {
  const stats = name === 'files' || name === 'rescued' ? undefined : fs.lstatSync(path.join(top, name), { throwIfNoEntry: false })
  if (stats?.isDirectory() !== true) return stats?.isFile() === true && stats.size > 0 ? [{ name, mtimeMs: stats.mtimeMs }] : []
  try {
    return fs.readdirSync(path.join(top, name)).flatMap((entry) => filesBelow(top, path.join(name, entry)))
  } catch {
    return [] // The agent has just removed the folder.
  }
}

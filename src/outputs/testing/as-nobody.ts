/** Runs outputs and dry runs as a user other than root, each in a process of its own. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import type { PlacedFiles, Placing, Preview } from '../placing.ts'
import type { Files } from './sample-source.ts'

export const NOBODY = 65534

export interface NobodysOrder {
  /** A directory, or the text of a single file. */
  readonly source: Files | string
  readonly dest: string
  /** The directory for the records. */
  readonly records: string
  readonly placing?: Placing
  readonly isDryRun?: boolean
}

export interface NobodysResult {
  readonly files?: PlacedFiles
  readonly preview?: Preview
  /** The message and params of the failure. */
  readonly error?: string
}

export function asNobody(order: NobodysOrder): NobodysResult {
  const args = [`${import.meta.dirname}/nobody.worker.js`, JSON.stringify(order)]
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', cwd: '/' })
  assert.equal(stderr, '')
  return JSON.parse(stdout) as NobodysResult
}

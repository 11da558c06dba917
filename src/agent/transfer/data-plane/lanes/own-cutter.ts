/**
 * Cuts the blocks of a content in the data plane's own thread, where a lane would not repay its start. That thread has other transfers too.
 * So unlike a lane it leaves reads to the thread pool, because the sender's files may be on a disk that hangs.
 */
import * as fs from 'node:fs'
import { promisify } from 'node:util'
import { withoutZeros } from '../../../../system/files/holes.ts'
import { rethrow } from '../../../../system/errno.ts'
import { fail } from '../../../../system/errors.ts'
import { systemClock } from '../../../../system/time/clock.ts'
import { within } from '../../../../system/waiting.ts'
import { READ_FLAGS, type FileRange, type WritableFile } from '../../store/disk/file-ranges.ts'
import { withFile, writeFully } from '../../store/disk/files.ts'
import { BlockCutter, type CutterTools } from './block-cutter.ts'
import { rangesWithin, type CutPlan } from './cut-plan.ts'
import { diskStalled } from './lane-pool.ts'

/** Fills a buffer with the bytes of a stream, from a position on. */
export type ReadMemory = (buffer: Uint8Array, position: number) => void

export interface OwnCutterOptions extends Pick<CutterTools, 'keep'> {
  /** A read that takes longer fails with `disk-stalled`. */
  readonly stallTimeoutMs: number
  /** After its abort no file is read, because the descriptors may be closed. */
  readonly signal: AbortSignal
  /** Takes the place of the ranges' files. */
  readonly readMemory?: ReadMemory
}

const readAt = promisify(fs.read)

export function ownCutter(plan: CutPlan, { keep, stallTimeoutMs, signal, readMemory }: OwnCutterOptions): BlockCutter {
  const read: CutterTools['read'] = async (ranges, buffer, skipBytes) => {
    let done = 0
    for (const range of rangesWithin(ranges, skipBytes, buffer.length)) {
      signal.throwIfAborted()
      if (readMemory !== undefined) return readMemory(buffer, range.position)
      const reading = readRange(range, buffer.subarray(done, (done += range.bytes))).catch(rethrow('read-path', range.path))
      const isWhole = await within(systemClock, stallTimeoutMs, reading)
      if (isWhole === undefined) throw diskStalled({ path: range.path, ms: stallTimeoutMs })
      if (!isWhole) throw fail('path-changed', { path: range.path })
    }
  }
  return new BlockCutter(plan, { read, write, keep })
}

/** Resolves with false if the file has become shorter. */
async function readRange({ path, fd, position }: FileRange, buffer: Uint8Array): Promise<boolean> {
  if (fd === undefined) return withFile(path, READ_FLAGS, (own) => readRange({ path, fd: own, position, bytes: buffer.length }, buffer))
  for (let done = 0; done < buffer.length;) {
    const { bytesRead } = await readAt(fd, buffer, done, buffer.length - done, position + done)
    if (bytesRead === 0) return false
    done += bytesRead
  }
  return true
}

async function write({ fd, path, hasHoles }: WritableFile, bytes: Uint8Array, position: number): Promise<void> {
  for (const stretch of hasHoles ? withoutZeros([bytes], position) : [{ position, parts: [bytes] }])
    await writeFully(fd, stretch.parts, stretch.position).catch(rethrow('data-dir', path))
}

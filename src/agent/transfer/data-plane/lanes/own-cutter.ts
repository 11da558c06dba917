/** Cuts the blocks of a content in the data plane's own thread, where the content is too short to repay the start of a lane. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { withoutZeros } from '../../../../outputs/disk/holes.ts'
import { rethrow } from '../../../base/errno.ts'
import { fail } from '../../../base/errors.ts'
import { READ_FLAGS, type FileRange, type WritableFile } from '../../store/disk/file-ranges.ts'
import { readFully, withFile, writeFully } from '../../store/disk/files.ts'
import { BlockCutter, type CutterTools } from './block-cutter.ts'
import { rangesWithin, type CutPlan } from './cut-plan.ts'

/** Unlike a lane, it leaves the calls of a slow disk to the thread pool, because this thread has other transfers too. */
export function ownCutter(plan: CutPlan, keep: CutterTools['keep']): BlockCutter {
  return new BlockCutter(plan, { read, write, keep })
}

async function read(ranges: readonly FileRange[], buffer: Uint8Array, skipBytes: number): Promise<void> {
  // The links get a turn before each piece.
  await nextTurn()
  let done = 0
  for (const { path, fd: held, position, bytes } of rangesWithin(ranges, skipBytes, buffer.length)) {
    const part = buffer.subarray(done, (done += bytes))
    const fill = (fd: number): Promise<number> => readFully(fd, part, position)
    const readBytes = await (held === undefined ? withFile(path, READ_FLAGS, fill) : fill(held)).catch(rethrow('read-path', path))
    if (readBytes < bytes) throw fail('path-changed', { path })
  }
}

async function write({ fd, path, hasHoles }: WritableFile, bytes: Uint8Array, position: number): Promise<void> {
  for (const stretch of hasHoles ? withoutZeros([bytes], position) : [{ position, parts: [bytes] }])
    await writeFully(fd, stretch.parts, stretch.position).catch(rethrow('data-dir', path))
}

/** The file of a download, for the bytes that do not pass through a lane. Its calls do not block, because this thread serves others too. */
import { read, write } from 'node:fs'
import { promisify } from 'node:util'
import { withoutZeros } from '../../../../system/files/holes.ts'
import { rethrow } from '../../../../system/errno.ts'
import type { DownloadTarget } from './download-target.ts'

type TargetFile = Pick<DownloadTarget, 'fd' | 'path'>

const readAt = promisify(read)
const writeAt = promisify(write)

/** Writes into a hole. Errors: no-space, data-dir-unusable. */
export async function writeInto({ fd, path }: TargetFile, bytes: Uint8Array, position: number): Promise<void> {
  for (const { parts, bytes: length, position: from } of withoutZeros([bytes], position))
    for (let at = 0; at < length;)
      at += (await writeAt(fd, parts[0], at, length - at, from + at).catch(rethrow('data-dir', path))).bytesWritten
}

/** Whether the file has these very bytes at a position. Errors: data-dir-unusable. */
export async function isInFile({ fd, path }: TargetFile, bytes: Uint8Array, position: number): Promise<boolean> {
  const buffer = Buffer.allocUnsafe(bytes.length)
  const { bytesRead } = await readAt(fd, buffer, 0, bytes.length, position).catch(rethrow('data-dir', path))
  return buffer.subarray(0, bytesRead).equals(bytes)
}

/** Looks at a path, in the same way in the agent and in the command line. */
import { hash } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { nativePath } from '../../../../system/files/native-path.ts'
import { systemUptime } from '../../../../system/time/steady-time.ts'
import type { FoundPath } from './upload-info.ts'

/** Undefined if nothing is there, or this process may not look. */
export async function findPath(path: string): Promise<FoundPath | undefined> {
  const found = await stat(nativePath(path), { bigint: true }).catch(() => undefined) // A later read reports the reason.
  if (found === undefined) return undefined
  const { boot } = systemUptime
  const isTree = found.isDirectory()
  const fileId = hash('sha256', [boot, found.dev, found.ino].join())
  return { isTree, bytes: isTree ? 0 : Number(found.size), fileId: boot === '' ? undefined : fileId }
}

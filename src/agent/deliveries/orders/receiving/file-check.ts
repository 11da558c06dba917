/**
 * The hook `check`. It gets a copy of the new file with its final rights. The copy lies in a private folder below the data directory, so
 * that no service sees a file that fails. Symlinks beside the copy lead to the destination's siblings, so relative includes work.
 */
import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { TREE_MEDIA_TYPE } from '../../../../core/content/tree.ts'
import { pathFromBytes } from '../../../../core/lib/path-bytes.ts'
import { lookAt } from '../../../../system/files/look.ts'
import { createEntryInPool } from '../../../../outputs/disk/new-entry.ts'
import { orderedRights, rightsFor } from '../../../../outputs/disk/rights.ts'
import { NOT_TO_THEM, notWritable } from '../../../../system/failures.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { Entries, umaskFor } from '../../../../outputs/phases/planned-entries.ts'
import { rightsOver } from '../../../../outputs/phases/step-rules.ts'
import { errnoOf, rethrow } from '../../../../system/errno.ts'
import { fail, isPolycastError, serialiseError } from '../../../../system/errors.ts'
import { wordedFailure } from '../../../../system/output-failure.ts'
import { failureOfCheck } from '../../releases/hooks.ts'
import { CHECKS_A_FILE } from '../rolling/steps.ts'
import { deliveredRecords } from './audit.ts'
import type { OrderContent } from './order-content.ts'
import type { Outcome } from './order-kind.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'

const FOLDER = 'checks'
const SET_GID = 0o2000

/** Errors: usage, dest-not-writable, no-space, shutting-down. */
export async function checkFile(content: OrderContent, name: string, dest: string, contentId: string): Promise<Outcome> {
  const { dataPlane, dataDirectory, hooks } = content.parts
  if ((await dataPlane.content(contentId))?.mediaType === TREE_MEDIA_TYPE) throw fail('usage', { reason: CHECKS_A_FILE })
  const top = join(dataDirectory, FOLDER)
  const folder = await mkdir(top, { recursive: true, mode: 0o700 })
    .then(() => mkdtemp(`${top}/`))
    .catch(rethrow('write-dest', top))
  const path = join(folder, basename(dest))
  try {
    await writeCopy(content, contentId, path, dest).catch((error: unknown) => {
      if (isPolycastError(error)) throw error
      throw wordedFailure(errnoOf(error) === 'EPERM' ? notWritable(dest, NOT_TO_THEM, error) : error, path)
    })
    await linkSiblings(dest, folder)
    const beforeHook = await hooks.run(name, { deliveryId: content.record.id, action: 'check', path, dest, contentId })
    const error = failureOfCheck(beforeHook, dest)
    return error === undefined ? { beforeHook } : { beforeHook, status: 'failed', error: serialiseError(error) }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

async function writeCopy(content: OrderContent, contentId: string, path: string, dest: string): Promise<void> {
  const { placing, record } = content
  const totalBytes = content.progress.totalBytes!
  const { entry } = new Entries(totalBytes, undefined, record.attributes, placing).at(0)
  const ordered = await orderedRights(placing, umaskFor(placing, record.attributes, false), dest)
  const terms = { rights: ordered, attributes: record.attributes, before: await deliveredRecords(content.parts).read(dest) }
  const found = await lookAt(nativePath(dest))
  const replaces = found?.kind === 'file' ? nativePath(dest) : undefined
  const rights = found?.kind === 'file' ? rightsOver(terms, entry, found) : rightsFor(ordered, 'file', entry.mode, undefined)
  const parent = await pooled.stat(nativePath(dirname(dest)))
  const gid = rights.gid ?? ((parent.mode & SET_GID) === 0 ? undefined : parent.gid)
  await createEntryInPool(nativePath(path), { kind: 'file', rights: { ...rights, gid }, replaces }, async (handle, finish) => {
    for await (const piece of content.pieces(contentId, 0, totalBytes)) await handle.writeFile(piece)
    await finish()
  })
}

/**
 * Files whose names begin with the destination's get no link. A check may write them, as postmap writes NAME.db, and must not change
 * the ones in use. direct-hook.ts does the same in a host's shell.
 */
async function linkSiblings(dest: string, folder: string): Promise<void> {
  const [directory, own] = [dirname(dest), basename(dest)]
  // A directory that cannot be listed may still take the file. The check then gets the copy alone.
  for (const bytes of await pooled.readdir(nativePath(directory), { encoding: 'buffer' }).catch(() => [])) {
    const name = pathFromBytes(bytes)
    if (name === own || name.startsWith('.polycast-')) continue
    const sibling = nativePath(join(directory, name))
    // A dangling symlink is no directory.
    if (name.startsWith(own) && (await pooled.stat(sibling).catch(() => undefined))?.isDirectory() !== true) continue
    await symlink(sibling, nativePath(join(folder, name))).catch(rethrow('write-dest', folder))
  }
}

/** Removes the copies that a killed agent has left. */
export function removeCheckedFiles(dataDirectory: string): Promise<void> {
  // A copy that cannot be removed must not keep the agent from starting.
  return rm(join(dataDirectory, FOLDER), { recursive: true, force: true }).catch(() => undefined)
}

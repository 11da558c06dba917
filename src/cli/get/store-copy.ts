/**
 * Takes the agent's own copy of a large file as the output of a get, so that the bytes are written once. The agent then reads the content
 * from that file, as it does after a delivery.
 *
 * The command does the rename itself, with its user's rights. It takes only a file that this user owns already, because the former owner
 * of a file could keep it open for writing. So this works where the agent runs as the same user, and its store is on the output's mount.
 */
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { ContentInfo } from '../../agent/transfer/store/content-info.ts'
import { TREE_MEDIA_TYPE } from '../../outputs/tree-bytes.ts'
import { errnoName } from '../../system/failures.ts'
import { Directory } from '../../system/files/directory.ts'
import { crossesMounts, moveFile } from '../../system/files/move-file.ts'
import { realPath } from '../../system/files/native-path.ts'
import type { ApiClient } from '../client/api-client.ts'
import type { Brought } from './api-source.ts'

/** A shorter file is copied. That takes only a moment, and the store keeps a copy that does not depend on the output. */
export const MIN_TAKEN_BYTES: number = 64 * 1024 * 1024

const { O_RDWR, O_NOFOLLOW, O_NONBLOCK } = fs.constants

/** Whether the store's copy of a content is likely to become the file at `destination`, so that no other copy should be begun. */
export async function suitsTaking({ path, mediaType, totalBytes = 0, pinned }: ContentInfo, destination: string): Promise<boolean> {
  if (totalBytes < MIN_TAKEN_BYTES || mediaType === TREE_MEDIA_TYPE || pinned) return false
  // The agent may be on another machine, or its directory may be closed to this user.
  const store = await fs.promises.stat(dirname(path)).catch(() => undefined)
  return store !== undefined && isPrivate(store) && !(await crossesMounts(dirname(path), dirname(destination)))
}

/** Does `OutputSource.giveTo` for a content of the agent. */
export async function takeStoreCopy(
  api: ApiClient,
  { contentId: id, totalBytes }: Brought,
  to: string,
  replaces: boolean,
  prepare: (fd: number) => Promise<void>,
): Promise<boolean> {
  if (totalBytes < MIN_TAKEN_BYTES) return false
  // After a failure of these requests the ordinary copy succeeds, or reports the cause. An agent of 0.6.0 makes no offers.
  const info = await api.json('GET /v1/contents/{id}', { path: { id } }).catch(() => undefined)
  if (info === undefined || !(await suitsTaking(info, to))) return false
  const key = randomBytes(16).toString('hex')
  const offer = await api.json('POST /v1/contents/{id}/offer', { path: { id }, body: { key } }).catch(() => undefined)
  if (offer?.path === undefined) return false
  let takenTo: string | undefined
  try {
    const real = join(await realPath(dirname(to)), basename(to))
    // An agent could name any file of this user. But only this user can have made a name with the new key in a private directory.
    if (offer.path.endsWith(key) && (await moveOffered(offer.path, to, replaces, prepare))) takenTo = real
    return takenTo !== undefined
  } finally {
    // The output does not depend on the answer, and the store copes with an offer that never ends.
    await api.json('POST /v1/contents/{id}/offer/end', { path: { id }, body: { key, takenTo } }).catch(() => undefined)
  }
}

async function moveOffered(from: string, to: string, replaces: boolean, prepare: (fd: number) => Promise<void>): Promise<boolean> {
  // The file is missing if the agent is on another machine, and this one has a store at the same path.
  await using store = await Directory.open(dirname(from)).catch(() => undefined)
  if (store === undefined || !isPrivate(await fs.promises.stat(store.at('.')))) return false
  await using handle = await fs.promises.open(store.at(basename(from)), O_RDWR | O_NOFOLLOW | O_NONBLOCK).catch(() => undefined)
  if (handle === undefined) return false
  const { mode } = await handle.stat()
  try {
    await prepare(handle.fd)
    await handle.sync()
    await moveFile(store.textAt(basename(from)), to, replaces)
    return true
  } catch (error) {
    await handle.chmod(mode & 0o777)
    if (errnoName(error) === 'EXDEV') return false // such as two projects with quotas on one mount
    throw error
  }
}

/** Whether this user owns a directory, and nobody else can write to it. */
function isPrivate({ uid, mode }: fs.Stats): boolean {
  return uid === process.geteuid?.() && (mode & 0o022) === 0
}

/**
 * The token of a node's own API. It is a file in the data directory that root and the agent's group can read. Its holder has the operator's
 * rights at this node. No other node knows it.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { link, open, readFile, stat, unlink } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { errnoOf, fromErrno, rethrow } from '../../../system/errno.ts'
import { isSameSecret } from '../../credentials/keys/same-secret.ts'
import { lenientTextOf } from '../../../system/files/text-file.ts'

const OWNER_ONLY = 0o600
const OWNER_AND_GROUP = 0o640
/** A fixed prefix lets secret scanners find the token in code and logs. */
const PREFIX = 'pcl1.'
const TOKEN_BYTES = 32
/** A person may have chosen a short token. Its line is whole then. */
const SOUND_TOKEN = /^\s*pcl1\.(?:[ -~]+\n|[ -~]{16,})\s*$/

/** The path of a data directory's token file. */
export function apiTokenFile(dataDirectory: string): string {
  return join(dataDirectory, 'api-token')
}

/** Creates the token file unless it exists. The file gets the owner of the data directory. Errors: data-dir-unusable, no-space. */
export async function makeApiToken(dataDirectory: string, { isDurable = true }: { isDurable?: boolean } = {}): Promise<void> {
  const path = apiTokenFile(dataDirectory)
  const draft = `${path}.${randomBytes(6).toString('hex')}`
  try {
    if ((await stat(path).catch(() => undefined)) !== undefined) return
    const file = await open(draft, 'wx', OWNER_ONLY)
    try {
      await file.writeFile(`${PREFIX}${randomBytes(TOKEN_BYTES).toString('base64url')}\n`)
      if (isDurable) await file.sync()
      const { uid, gid } = await stat(dataDirectory)
      if (process.getuid?.() === 0) await file.chown(uid, gid)
      await file.chmod((await isSharedLoginGroup((await file.stat()).gid)) ? OWNER_ONLY : OWNER_AND_GROUP)
      // A hard link makes the whole token appear at once, and does not replace a token that another process has just created.
      await link(draft, path)
    } finally {
      await file.close()
      await unlink(draft)
    }
  } catch (error) {
    if (errnoOf(error) !== 'EEXIST') throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** Whether a group is this user's primary one without having its name, as `users` and `staff` are. Nobody has chosen it for the agent. */
async function isSharedLoginGroup(gid: number): Promise<boolean> {
  let user: { username: string; gid: number }
  try {
    user = userInfo()
  } catch {
    return false // A user without an account, as in a container, has the group that its operator has given it.
  }
  const groups = await readFile('/etc/group', 'utf8').catch(() => '')
  return user.gid === gid && !groups.split('\n').some((line) => line.startsWith(`${user.username}:`) && line.split(':')[2] === String(gid))
}

/**
 * Removes a token that no client can send, or that is cut so short that it could be guessed. Returns whether it did.
 * Errors: data-dir-unusable.
 */
export async function dropDamagedToken(dataDirectory: string): Promise<boolean> {
  const path = apiTokenFile(dataDirectory)
  const text = await readFile(path).then(lenientTextOf, () => undefined) // A missing token is made, and an unreadable one admits nobody.
  if (text === undefined || SOUND_TOKEN.test(text)) return false
  await unlink(path).catch(rethrow('data-dir', path))
  return true
}

/**
 * Whether `shown` is the data directory's token. The file is read each time, so a replaced token takes effect at once. `ifUnreadable` is
 * the answer where the file exists and cannot be read. Without it, the cause is thrown: too-many-open-files, data-dir-unusable.
 */
export function isApiToken(shown: string, dataDirectory: string, { ifUnreadable = false }: { ifUnreadable?: boolean } = {}): boolean {
  if (!shown.startsWith(PREFIX)) return false
  try {
    // A synchronous read is cheap here: the file is tiny and every request reads it, so it stays in the page cache.
    const token = lenientTextOf(readFileSync(apiTokenFile(dataDirectory))).trim()
    return token.length > PREFIX.length && isSameSecret(shown, token)
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return false // Without the file no token is valid.
    if (ifUnreadable) return true
    throw fromErrno(error, { doing: 'data-dir', path: 'its token file' })
  }
}

/**
 * The token of a node's own API: a file in its data directory that root and the agent's group can read. Whoever can read it orders at this
 * node as its operator does; no other node knows it.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { chown, link, open, stat, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, fromErrno } from '../errors.ts'
import { isSameSecret } from '../same-secret.ts'

const OWNER_AND_GROUP = 0o640
/** By its beginning, programs that look for secrets in code and logs know it. */
const PREFIX = 'pcl1.'
const TOKEN_BYTES = 32

/** Where the token of a data directory lies. */
export function apiTokenFile(dataDirectory: string): string {
  return join(dataDirectory, 'api-token')
}

/** Makes the token of a data directory, unless it has one; the file belongs to whom the directory belongs. Errors: data-dir-unusable, no-space. */
export async function makeApiToken(dataDirectory: string): Promise<void> {
  const path = apiTokenFile(dataDirectory)
  const draft = `${path}.${randomBytes(6).toString('hex')}`
  try {
    if ((await stat(path).catch(() => undefined)) !== undefined) return
    const file = await open(draft, 'wx', OWNER_AND_GROUP)
    try {
      await file.chmod(OWNER_AND_GROUP)
      await file.writeFile(`${PREFIX}${randomBytes(TOKEN_BYTES).toString('base64url')}\n`)
      await file.sync()
      const { uid, gid } = await stat(dataDirectory)
      if (process.getuid?.() === 0) await chown(draft, uid, gid)
      // Nobody sees half a token, and one that somebody else has made meanwhile stays.
      await link(draft, path)
    } finally {
      await file.close()
      await unlink(draft)
    }
  } catch (error) {
    if (errnoOf(error) !== 'EEXIST') throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** Whether this is the token of the data directory, as the file has it now: one that was replaced counts at once. */
export function isApiToken(shown: string, dataDirectory: string): boolean {
  if (!shown.startsWith(PREFIX)) return false
  try {
    // A few bytes, which every request needs: they are in the memory of the machine.
    const token = readFileSync(apiTokenFile(dataDirectory), 'utf8').trim()
    return token.length > PREFIX.length && isSameSecret(shown, token)
  } catch {
    return false // Without the file nobody has it.
  }
}

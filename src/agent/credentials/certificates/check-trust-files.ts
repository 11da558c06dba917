/**
 * Checks that the files in `trust/` are whole, fit together, and can be read by the agent. OpenSSL's own errors would not say which file is
 * at fault.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import { fail } from '../../../system/errors.ts'
import { readKeyFile } from '../keys/gossip-key-file.ts'
import { identityOf } from './peer-check.ts'
import { pemsOf } from './read-material.ts'
import { TrustFiles, type TrustFile } from './trust-files.ts'

const SECRETS: readonly TrustFile[] = ['node.pem', 'node.key', 'authorities.pem', 'gossip-keys', 'authority.key']
const OTHERS: readonly TrustFile[] = ['revoked', 'changed', 'seeds']
const OWNER_READS = 0o400

/**
 * Checks the files, and returns whether the machine has the secrets of a cluster. With `isAgent`, less is checked: the files only have to
 * be readable by this process, and the gossip keys may be in another file unless `needsKeys` is set.
 * Errors: trust-damaged, trust-unreadable, data-dir-unusable.
 */
export async function checkTrustFiles(
  dataDirectory: string,
  { isAgent, needsKeys = !isAgent }: { readonly isAgent: boolean; readonly needsKeys?: boolean },
): Promise<boolean> {
  const files = new TrustFiles(dataDirectory)
  const texts = new Map<TrustFile, string | undefined>()
  for (const name of [...SECRETS, ...OTHERS]) texts.set(name, await readAsAgent(files, name, isAgent))
  if (SECRETS.every((name) => texts.get(name) === undefined)) return false
  await files.check()
  const damage = (name: TrustFile, reason: string): Error => fail('trust-damaged', { path: files.path(name), reason })
  const parse = <T>(name: TrustFile, read: (text: string) => T): T => {
    const text = texts.get(name)
    if (text === undefined || text.trim() === '') throw damage(name, text === undefined ? 'it is missing' : 'it is empty')
    try {
      return read(text)
    } catch {
      throw damage(name, 'it is cut off or garbled') // The parser's own words might quote a secret.
    }
  }
  const own = parse('node.pem', firstCertificate)
  if (!own.checkPrivateKey(parse('node.key', createPrivateKey)))
    throw damage('node.key', 'it is not the key of the certificate in node.pem')
  parse('authorities.pem', firstCertificate)
  if (needsKeys && identityOf(own)?.memberLimits === undefined) parse('gossip-keys', () => readKeyFile(files.path('gossip-keys')))
  if (texts.get('authority.key') !== undefined) parse('authority.key', createPrivateKey)
  if (isAgent) await files.noteAll()
  return true
}

/** Throws unless the text consists of whole certificates. */
function firstCertificate(text: string): X509Certificate {
  const [first, ...others] = pemsOf(text).map((pem) => new X509Certificate(pem))
  if (first === undefined || others.length + 1 !== text.split('-----BEGIN').length - 1) throw new Error('a certificate is incomplete')
  return first
}

/**
 * Reads a trust file, or returns undefined if it is missing. When root runs the command, this also checks that the directory's owner can
 * read the file, because the agent runs as that user.
 */
async function readAsAgent(files: TrustFiles, name: TrustFile, isAgent: boolean): Promise<string | undefined> {
  const path = files.path(name)
  const refuse = (): Error =>
    fail('trust-unreadable', { path, directory: shellWord(files.directory), data: shellWord(files.dataDirectory) })
  let text: string
  try {
    text = await readFile(path, 'utf8')
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return undefined
    throw errnoOf(error) === 'EACCES' ? refuse() : fromErrno(error, { doing: 'data-dir', path })
  }
  const { uid: owner } = await stat(files.dataDirectory)
  if (isAgent || process.getuid?.() !== 0 || owner === 0) return text
  for (const { uid, mode } of [await stat(files.directory), await stat(path)])
    if (uid !== owner || (mode & OWNER_READS) === 0) throw refuse()
  return text
}

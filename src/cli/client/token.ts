/** Finds the token for an agent's API: in a given file, or in the file that the agent of this machine names. */
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { basename } from 'node:path'
import type { ErrorBody } from '../../system/errors.ts'
import { failure } from './failure.ts'
import { readSavedText } from './saved-text.ts'

/** The token in a file. Errors: usage. */
export async function readTokenFile(path: string): Promise<string> {
  let text: string
  try {
    text = (await readSavedText(path)).trim()
  } catch (error) {
    const { explainError } = await import('../../system/errno.ts')
    throw await failure('usage', { reason: `--token-file ${path} cannot be read: ${explainError(error)}.` })
  }
  if (text === '') throw await failure('usage', { reason: `--token-file ${path} is empty.` })
  return text
}

/**
 * When an agent on this machine asks for a token, reads it from the file that the error names, if this user may. The file's name and format
 * are checked, so a program that poses as the agent cannot obtain any other file.
 */
export async function tokenNearby(url: string, { code, params }: ErrorBody): Promise<{ token: string; file: string } | undefined> {
  const file = params['file']
  if (code !== 'token-needed' || typeof file !== 'string' || basename(file) !== 'api-token' || !isOwnHost(new URL(url).hostname))
    return undefined
  const text = await readSavedText(file).catch(() => '') // The agent's error says who can read it.
  return /^pcl1\.[\w-]{43}$/.test(text.trim()) ? { token: text.trim(), file } : undefined
}

/** Whether a host in a URL is this machine. */
export function isOwnHost(host: string): boolean {
  const address = host.replace(/^\[(.*)\]$/, '$1')
  // A connection to the unspecified address reaches this machine.
  if (['localhost', '::1', '::', '0.0.0.0'].includes(address) || (isIP(address) === 4 && address.startsWith('127.'))) return true
  return Object.values(networkInterfaces()).some((addresses) => addresses?.some((one) => one.address === address))
}

/** Finds the token for an agent's API: in a file that is named, or where the agent of this machine says that it lies. */
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { basename } from 'node:path'
import type { ErrorBody } from '../agent/errors.ts'
import { failure } from './failure.ts'

/** The token in a file. Errors: usage. */
export async function readTokenFile(path: string): Promise<string> {
  let text: string
  try {
    text = (await readFile(path, 'utf8')).trim()
  } catch (error) {
    const { explainError } = await import('../agent/errors.ts')
    throw await failure('usage', { reason: `--token-file ${path} cannot be read: ${explainError(error)}.` })
  }
  if (text === '') throw await failure('usage', { reason: `--token-file ${path} is empty.` })
  return text
}

/** The token that an agent of this machine asks for, where this user can read it. Whoever answers in its place gets no other file by this. */
export async function tokenNearby(url: string, { code, params }: ErrorBody): Promise<string | undefined> {
  const file = params['file']
  if (code !== 'token-needed' || typeof file !== 'string' || basename(file) !== 'api-token' || !isOwnHost(new URL(url).hostname))
    return undefined
  const text = await readFile(file, 'utf8').catch(() => '') // The agent's error says who can read it.
  return /^pcl1\.[\w-]{43}$/.test(text.trim()) ? text.trim() : undefined
}

/** Whether a host in a URL is this machine. */
export function isOwnHost(host: string): boolean {
  const address = host.replace(/^\[(.*)\]$/, '$1')
  // Whoever connects to no address at all reaches his own machine.
  if (['localhost', '::1', '::', '0.0.0.0'].includes(address) || (isIP(address) === 4 && address.startsWith('127.'))) return true
  return Object.values(networkInterfaces()).some((addresses) => addresses?.some((one) => one.address === address))
}

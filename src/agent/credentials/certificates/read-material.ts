/** Reads the trust material of a data directory: `authorities.pem`, `node.pem`, `node.key` and `revoked` in `trust/`. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, fromErrno } from '../../../system/errno.ts'
import type { TrustMaterial } from './material.ts'
import { readRevocations } from './revocations.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g

/** Splits a PEM text into its certificates. */
export function pemsOf(text: string): string[] {
  return text.match(CERTIFICATE) ?? []
}

/**
 * Returns undefined if the node has no certificate, and so is not in a secured cluster. Fails with data-dir-unusable if it has a
 * certificate but lacks the key or the authorities.
 */
export async function readMaterial(dataDirectory: string): Promise<TrustMaterial | undefined> {
  const read = async (name: string, isNeeded: boolean): Promise<string | undefined> => {
    const path = join(dataDirectory, 'trust', name)
    return readFile(path, 'utf8').catch((error: unknown) => {
      if (!isNeeded && errnoOf(error) === 'ENOENT') return undefined
      throw fromErrno(error, { doing: 'data-dir', path })
    })
  }
  const certificate = await read('node.pem', false)
  if (certificate === undefined) return undefined
  const [key = '', authorities = '', revoked = ''] = await Promise.all([
    read('node.key', true),
    read('authorities.pem', true),
    read('revoked', false),
  ])
  return { authorities: pemsOf(authorities), certificate, key, ...readRevocations(revoked) }
}

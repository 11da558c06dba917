/** Reads what a data directory has of a secured cluster: `trust/` with `authorities.pem`, `node.pem`, `node.key` and `revoked`. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { errnoOf, fromErrno } from '../errors.ts'
import type { TrustMaterial } from './material.ts'
import { readRevocations } from './revocations.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g

/** The certificates of a text, one by one. */
export function pemsOf(text: string): string[] {
  return text.match(CERTIFICATE) ?? []
}

/** Undefined where the node has no certificate, and so is in no secured cluster. Where only a part is there, nothing goes on without: data-dir-unusable. */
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

/**
 * The files with which an agent proves itself to etcd. They are read at each use, so a renewed certificate or password needs no restart.
 */
import { readFile } from 'node:fs/promises'
import { readAuthKey } from '../../credentials/keys/auth-key.ts'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { textOf } from '../../../system/files/text-file.ts'

/** Paths; empty for none. */
export interface EtcdFiles {
  readonly catalogCaFile?: string
  readonly catalogCertFile?: string
  readonly catalogKeyFile?: string
  readonly catalogUserFile?: string
}

/** In PEM. */
export interface TlsFiles {
  readonly ca: string | undefined
  readonly cert: string | undefined
  readonly key: string | undefined
}

/** Errors: config-invalid. */
export async function readTlsFiles(files: EtcdFiles): Promise<TlsFiles> {
  return {
    ca: await readPem(files.catalogCaFile, 'catalog-ca-file', 'CERTIFICATE'),
    cert: await readPem(files.catalogCertFile, 'catalog-cert-file', 'CERTIFICATE'),
    key: await readPem(files.catalogKeyFile, 'catalog-key-file', 'PRIVATE KEY'),
  }
}

/** Reads `USER:PASSWORD`, as etcdctl takes it. Errors: config-invalid, which does not say what the file holds. */
export async function readUser(path: string): Promise<{ readonly name: string; readonly password: string }> {
  const [, name, password = ''] = /^([^:\n]+):(.+)$/.exec(await readAuthKey(path, 'catalog-user-file')) ?? []
  if (name === undefined) throw useless('catalog-user-file', path, 'it takes one line, USER:PASSWORD')
  return { name, password }
}

async function readPem(path: string | undefined, option: string, label: string): Promise<string | undefined> {
  if (path === undefined || path === '') return undefined
  const text = await readFile(path)
    .then(textOf)
    .catch((error: unknown) => Promise.reject(useless(option, path, explainError(error))))
  if (!text.includes(`${label}-----`)) throw useless(option, path, `it holds no ${label.toLowerCase()} in PEM`)
  return text
}

function useless(key: string, value: string, reason: string): Error {
  return fail('config-invalid', { key, value, where: 'the file itself', reason })
}

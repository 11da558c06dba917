/**
 * Fetches Node and the addons for Linux from the npm registry. Each must have its pinned hash. The executable is built from the same
 * packages.
 */
import { execFile } from 'node:child_process'
import { hash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { mkdtempDisposable, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { unpackArchive } from '../../../system/tar/tar-gzip.ts'
import type { Files } from '../../shared/installed-app.ts'

export type Processor = 'x64' | 'arm64'

/** The release of `OLDEST_NODE` that the binary includes, and that hosts without a Node get. */
export const NODE_VERSION = '24.24.0'
/** SHA-256 of `bin/node`. */
export const NODE_HASHES: Readonly<Record<Processor, string>> = {
  x64: '33a44002e9325102d5c6b62ded489d780fa5de598991538bc3c83187718ce48f',
  arm64: 'b8f5804352b9aa4f85b08680b5f0f9d98b3fa1f8962ba6666b81bc9d4e1bc04d',
}

/**
 * The versions and hashes match the lock file, except for BLAKE3 on arm64, where the registry did not have that version. The older version
 * has the same functions.
 */
export const PINS: Readonly<Record<string, readonly [version: string, sha512: string]>> = {
  '@napi-rs/blake-hash-linux-x64-gnu': [
    '1.3.6',
    '13bkj8jaCoQOn8XA8b7QaYCjeiVd4Jgxbp518cnkwD5YU1YS3kw9zZAbSHMJbKbTjP8+kyhgNKAvAV2Dqd5UQw==',
  ],
  '@napi-rs/blake-hash-linux-x64-musl': [
    '1.3.6',
    'lCvBLJ/VAXTM6L0K+8Rpy8gUfx+iJEYpsOXD+BWdpRJGieGcOCavGqUs9fzxAjbVAEUMMeif5mMQLmqheeigww==',
  ],
  '@napi-rs/blake-hash-linux-arm64-gnu': [
    '1.3.4',
    '7HV+HPtByIleTPyh3idXtzlot9BWzJDrfbzsLgv6TYvfmQS6cXNgXNJkgNRtUt4HrSmQw1e361u2HmXp4ToPIA==',
  ],
  '@napi-rs/blake-hash-linux-arm64-musl': [
    '1.3.4',
    '0UA3Oar9anV2lIK5L63mDTzdQj4wUvnhst4qna0H6Q1IWw2m1x+sJgDFcaxOvYYygwOGGx2HVnkvZlM6If4P6A==',
  ],
  '@koromix/koffi-linux-x64': ['3.5.1', 'JgonkVeXsic592tPyo7SWPouzxYRUi3dwHZwa7YY+Vkji1IYhz5CtmRzu8OP2wEINinPi1LtNDsvpa0y+a8MwA=='],
  '@koromix/koffi-linux-arm64': ['3.5.1', '8vw6pFLGK4qkdY5q4NiWPOFKs0sNTREkxdyi41EpCSusGEEPmCIdJ5bbGxviY4ccoE2+P5VHqFZbl+y6hqkQWA=='],
  koffi: ['3.5.1', 'pCmXjnf0KQWd0b6mUwQiN0Rgf5DBqKiCDHa/zxNDFuQIOTg42GZPSXNohER/kvwZNFKxLXmFZz4Frv74VsYOkg=='],
}

const MAX_NPM_MS = 15 * 60_000

export interface Fetching {
  /** A folder for temporary files. */
  readonly scratch: string
  /** Matches the paths of the files to return. */
  readonly wanted: RegExp
  readonly signal?: AbortSignal
}

/** The files of a package of `PINS`. */
export function fetchPinned(name: string, fetching: Fetching): Promise<Files> {
  const [version, sha512] = PINS[name]!
  return fetchPackage(`${name}@${version}`, fetching, sha512)
}

/**
 * Downloads a package and returns its files. `npm pack` is used because it honours the user's registry, proxy and credentials, and runs
 * none of the package's code.
 */
export async function fetchPackage(spec: string, { scratch, wanted, signal }: Fetching, sha512?: string): Promise<Files> {
  await using temporary = await mkdtempDisposable(join(scratch, 'partial.'))
  const folder = temporary.path
  await npmPack(spec, folder, signal)
  const tarball = join(folder, (await readdir(folder)).find((name) => name.endsWith('.tgz')) ?? 'package.tgz')
  if (sha512 !== undefined && hash('sha512', await readFile(tarball), 'base64') !== sha512)
    throw new Error(`the registry's ${spec} does not have the pinned hash`)
  const files: Files = new Map()
  for await (const { name, isFile, body } of unpackArchive(createReadStream(tarball))) {
    const path = name.replace(/^package\//, '')
    const pieces: Uint8Array[] | undefined = isFile && wanted.test(path) ? [] : undefined
    for await (const piece of body) pieces?.push(piece)
    if (pieces !== undefined) files.set(path, Buffer.concat(pieces))
  }
  return files
}

function npmPack(spec: string, cwd: string, signal: AbortSignal | undefined): Promise<void> {
  // By default npm tries for over a minute to reach a registry that is not there.
  const retries = ['--fetch-retry-mintimeout=1000', '--fetch-retry-maxtimeout=4000']
  const args = ['pack', '--loglevel=error', '--prefer-offline', ...retries, '--pack-destination', cwd, spec]
  return new Promise((resolve, reject) => {
    execFile('npm', args, { cwd, signal, timeout: MAX_NPM_MS, killSignal: 'SIGKILL' }, (error, _output, errors) => {
      if (error === null) return resolve()
      const said = errors.replaceAll(/^npm (?:error|ERR!) */gm, '').split('\n')
      const reason = said.find((line) => !/^(?:code|syscall|errno) |^$/.test(line)) ?? 'it gave no reason'
      reject(new Error(error.code === 'ENOENT' ? 'npm is not installed' : `npm pack ${spec} failed: ${reason}`))
    }).stdin?.end()
  })
}

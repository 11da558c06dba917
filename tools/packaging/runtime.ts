/** The Node that the executable is made of. It comes from the npm registry, is kept in .work/, and must have the pinned hash. */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { runProgram } from './run-program.ts'

/** The processors that packages are built for: Node's name, and the name in Debian and in images. */
export const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' } as const
export type Architecture = keyof typeof ARCHITECTURES

const VERSION = '24.24.0'
/** SHA-256 of `bin/node`. */
const HASHES: Readonly<Record<Architecture, string>> = {
  x64: '33a44002e9325102d5c6b62ded489d780fa5de598991538bc3c83187718ce48f',
  arm64: 'b8f5804352b9aa4f85b08680b5f0f9d98b3fa1f8962ba6666b81bc9d4e1bc04d',
}

export interface Runtime {
  readonly binary: string
  readonly licence: string
}

/** Finds or fetches Node for Linux on that processor. */
export async function runtimeFor(root: string, architecture: Architecture): Promise<Runtime> {
  const name = `node-linux-${architecture}`
  const prefix = path.join(root, '.work', `runtime-${VERSION}-${architecture}`)
  const folder = path.join(prefix, 'node_modules', name)
  const binary = path.join(folder, 'bin/node')
  // Without --force npm refuses a package for another processor.
  const flags = ['--prefix', prefix, '--force', '--no-save', '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline']
  if (!existsSync(binary)) await runProgram('npm', ['install', ...flags, `${name}@${VERSION}`])
  const hash = createHash('sha256')
    .update(await readFile(binary))
    .digest('hex')
  if (hash !== HASHES[architecture]) throw new Error(`${binary} has the SHA-256 ${hash}, not ${HASHES[architecture]}. Delete ${prefix}.`)
  return { binary, licence: path.join(folder, 'LICENSE') }
}

/** This machine's processor. Throws where executables cannot be built. */
export function ownArchitecture(): Architecture {
  if (process.platform === 'linux' && process.arch in ARCHITECTURES) return process.arch as Architecture
  throw new Error(`executables are built on Linux for x64 or arm64; this is ${process.platform} for ${process.arch}`)
}

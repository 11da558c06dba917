/** The Node that the executable is made of. It comes from the npm registry, is kept in .work/, and must have the pinned hash. */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rename, rm } from 'node:fs/promises'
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

/** Each binary is hashed once, however many executables are made of it. */
const checkedBinaries = new Set<string>()

/** Finds or fetches Node for Linux on that processor. */
export async function runtimeFor(root: string, architecture: Architecture): Promise<Runtime> {
  const runtime = await fetchNode(root, VERSION, `linux-${architecture}`)
  const { binary, licence } = runtime
  if (checkedBinaries.has(binary)) return runtime
  const hash = createHash('sha256')
    .update(await readFile(binary))
    .digest('hex')
  if (hash !== HASHES[architecture])
    throw new Error(`${binary} has the SHA-256 ${hash}, not ${HASHES[architecture]}. Delete ${path.dirname(licence)}.`)
  checkedBinaries.add(binary)
  return runtime
}

/** Finds or fetches any version of Node, and compares no hash. `system` is a platform and a processor: `linux-x64`. */
export async function fetchNode(root: string, version: string, system: string): Promise<Runtime> {
  const folder = path.join(root, '.work', `node-${version}-${system}`)
  if (!existsSync(folder)) {
    const draft = `${folder}.draft`
    await rm(draft, { recursive: true, force: true })
    await mkdir(draft, { recursive: true })
    // `npm install` would unpack thousands of headers too.
    const tarball = (
      await runProgram('npm', ['pack', '--loglevel=error', '--prefer-offline', '--pack-destination', draft, `node-${system}@${version}`], {
        cwd: draft,
      })
    ).trim()
    await runProgram('tar', ['-xzf', tarball, 'package/bin/node', 'package/LICENSE'], { cwd: draft })
    await rename(path.join(draft, 'package'), folder)
    await rm(draft, { recursive: true })
  }
  return { binary: path.join(folder, 'bin/node'), licence: path.join(folder, 'LICENSE') }
}

/** This machine's processor. Throws where executables cannot be built. */
export function ownArchitecture(): Architecture {
  if (process.platform === 'linux' && process.arch in ARCHITECTURES) return process.arch as Architecture
  throw new Error(`executables are built on Linux for x64 or arm64; this is ${process.platform} for ${process.arch}`)
}

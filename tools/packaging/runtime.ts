/** The Node that the executable is made of. It comes from the npm registry, is kept in .work/, and must have the pinned hash. */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rename, rm } from 'node:fs/promises'
import path from 'node:path'
import { fetchPackage, NODE_HASHES, NODE_VERSION } from '#src/ssh/program/pinned-packages.js'
import { putFile } from './file-tree.ts'

/** The processors that packages are built for: Node's name, and the name in Debian and in images. */
export const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' } as const
export type Architecture = keyof typeof ARCHITECTURES

export interface Runtime {
  readonly binary: string
  readonly licence: string
}

/** Each binary is hashed once, however many executables are made of it. */
const checkedBinaries = new Set<string>()

/** Finds or fetches Node for Linux on that processor. */
export async function runtimeFor(root: string, architecture: Architecture): Promise<Runtime> {
  const runtime = await fetchNode(root, NODE_VERSION, `linux-${architecture}`)
  const { binary, licence } = runtime
  if (checkedBinaries.has(binary)) return runtime
  const hash = createHash('sha256')
    .update(await readFile(binary))
    .digest('hex')
  if (hash !== NODE_HASHES[architecture])
    throw new Error(`${binary} has the SHA-256 ${hash}, not ${NODE_HASHES[architecture]}. Delete ${path.dirname(licence)}.`)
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
    const files = await fetchPackage(`node-${system}@${version}`, { scratch: draft, wanted: /^(?:bin\/node|LICENSE)$/ })
    for (const [name, content] of files) await putFile(path.join(draft, name), content, name === 'LICENSE' ? 0o644 : 0o755)
    await rename(draft, folder)
  }
  return { binary: path.join(folder, 'bin/node'), licence: path.join(folder, 'LICENSE') }
}

/** This machine's processor. Throws where executables cannot be built. */
export function ownArchitecture(): Architecture {
  if (process.platform === 'linux' && process.arch in ARCHITECTURES) return process.arch as Architecture
  throw new Error(`executables are built on Linux for x64 or arm64; this is ${process.platform} for ${process.arch}`)
}

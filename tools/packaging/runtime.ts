/**
 * The Node that the executable is made of, kept in .work/. It comes from nodejs.org and must have the sum that is published there. Where
 * that site cannot be reached, it comes from the npm registry and must have the pinned hash.
 */
import { hash } from 'node:crypto'
import { mkdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { fetchPackage, NODE_HASHES, NODE_VERSION } from '#src/ssh/operator/program/pinned-packages.js'
import { putFile } from './file-tree.ts'
import { keptFolder } from './kept-folder.ts'
import { downloadNode, nodeSite, NodeSiteUnavailable } from './official-node.ts'

/** The processors that packages are built for: Node's name, and the name in Debian and in images. */
export const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' } as const
export type Architecture = keyof typeof ARCHITECTURES

export interface Runtime {
  readonly binary: string
  readonly licence: string
  /** A sentence for the person who builds: where this Node is from, and how it was checked. */
  readonly origin: string
}

/** When a process makes several executables, it looks for each Node and hashes it only once. */
const runtimes = new Map<string, Promise<Runtime>>()

/** Finds or fetches Node for Linux on that processor. */
export function runtimeFor(root: string, architecture: Architecture, site: string = nodeSite()): Promise<Runtime> {
  const key = [root, architecture, site].join('\n')
  if (!runtimes.has(key)) runtimes.set(key, findRuntime(root, architecture, site))
  return runtimes.get(key)!
}

/** Finds any version of Node or fetches it with npm, and compares no hash. `system` is a platform and a processor: `linux-x64`. */
export async function fetchNode(root: string, version: string, system: string): Promise<Omit<Runtime, 'origin'>> {
  const folder = await keptFolder(path.join(root, '.work', `node-${version}-${system}`), async (draft) => {
    await mkdir(draft)
    const files = await fetchPackage(`node-${system}@${version}`, { scratch: draft, wanted: /^(?:bin\/node|LICENSE)$/ })
    for (const [name, content] of files) await putFile(path.join(draft, name), content, name === 'LICENSE' ? 0o644 : 0o755)
  })
  return filesIn(folder)
}

/** This machine's processor. Throws where executables cannot be built. */
export function ownArchitecture(): Architecture {
  if (process.platform === 'linux' && process.arch in ARCHITECTURES) return process.arch as Architecture
  throw new Error(`executables are built on Linux for x64 or arm64; this is ${process.platform} for ${process.arch}`)
}

async function findRuntime(root: string, architecture: Architecture, site: string): Promise<Runtime> {
  const system = `linux-${architecture}`
  // Each site has a folder of its own, so that a download from a mirror is never reported as one from nodejs.org.
  const folder = path.join(root, '.work', `node-${NODE_VERSION}-${system}-${hash('sha256', site).slice(0, 8)}`)
  try {
    await keptFolder(folder, (draft) => downloadNode(site, NODE_VERSION, system, draft))
    return { ...filesIn(folder), origin: `Node ${NODE_VERSION} for ${architecture} is from ${site}, checked against its SHASUMS256.txt.` }
  } catch (error) {
    if (!(error instanceof NodeSiteUnavailable)) throw error
    return await pinnedRuntime(root, architecture, error.message)
  }
}

async function pinnedRuntime(root: string, architecture: Architecture, reason: string): Promise<Runtime> {
  const { binary, licence } = await fetchNode(root, NODE_VERSION, `linux-${architecture}`)
  const found = hash('sha256', await readFile(binary))
  if (found !== NODE_HASHES[architecture])
    throw new Error(`${binary} has the SHA-256 ${found}, not ${NODE_HASHES[architecture]}. Delete ${path.dirname(licence)}.`)
  const origin = `Node ${NODE_VERSION} is from the npm package node-linux-${architecture}, checked against the pinned hash: ${reason}.`
  return { binary, licence, origin }
}

function filesIn(folder: string): Omit<Runtime, 'origin'> {
  return { binary: path.join(folder, 'bin/node'), licence: path.join(folder, 'LICENSE') }
}

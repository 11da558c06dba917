/**
 * Newer long-term versions of Node, beside the one that runs the checks: taken from the npm registry (which has Node's own binaries as
 * packages) and kept in .work/.
 */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import path from 'node:path'
import { runChild } from './child.ts'
import type { Context } from './part.ts'

/** Pinned, so that a run today and a run next month are the same: the one that runs most tests, and those that show that agents start. */
export const NEWER_NODES = { main: '24.24.0', others: ['22.24.0', '26.15.0'] } as const

/**
 * Long pure tests that a newer Node does not repeat. These machines and the simulator use nothing of Node, and traces are compared there.
 * The store's recovery tries thousands of damaged files, with the same calls as the store's other tests.
 */
const NOT_REPEATED = [
  'src/sim/',
  'src/core/swarm/',
  ...['broadcast', 'serf', 'state', 'swim'].map((name) => `src/core/gossip/${name}/`),
  'src/agent/store/recovery.test.ts',
]

const INSTALL_LIMIT_MS = 3 * 60_000

/** Whether a file of pure tests also runs on a newer Node. */
export function isRepeated(file: string): boolean {
  return !NOT_REPEATED.some((start) => file.startsWith(start))
}

/** @returns the binary's path, or why there is none. */
export async function newerNode(context: Context, version: string): Promise<{ readonly binary: string } | { readonly reason: string }> {
  if (parseInt(process.versions.node, 10) >= parseInt(version, 10)) {
    return { reason: `Node ${version}: this run is on Node ${process.versions.node} itself` }
  }
  const folder = path.join(context.root, '.work', `node-${version}`)
  const name = `node-${process.platform}-${process.arch}`
  const binary = path.join(folder, 'node_modules', name, 'bin/node')
  if (!existsSync(binary)) {
    await mkdir(folder, { recursive: true })
    const args = ['install', '--prefix', folder, '--no-save', '--no-package-lock', '--ignore-scripts', '--no-audit', '--no-fund']
    const child = await runChild('npm', [...args, `${name}@${version}`], { cwd: folder, limitMs: INSTALL_LIMIT_MS })
    if (child.status !== 0) return { reason: `npm could not install ${name}@${version}: ${child.output.trim().split('\n').at(-1) ?? ''}` }
  }
  const works = await runChild(binary, ['--version'], { cwd: context.root, limitMs: 10_000 })
  if (works.status !== 0) return { reason: `${binary} does not run here: ${works.output.trim()}` }
  return { binary }
}

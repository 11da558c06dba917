/** Downloads Node from nodejs.org or a mirror of it, and checks the archive against the SHASUMS256.txt that is published beside it. */
import { hash } from 'node:crypto'
import path from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { unpackArchive } from '#src/system/tar/tar-gzip.js'
import { putFile } from './file-tree.ts'

/** The site gave no list of sums. Only after this failure may Node come from somewhere else. */
export class NodeSiteUnavailable extends Error {}

/** Behind a firewall that drops packets, each build waits this long before it turns to npm. */
const MAX_SUMS_MS = 15_000
const MAX_ARCHIVE_MS = 15 * 60_000
const MODES = { 'bin/node': 0o755, LICENSE: 0o644 }

/** The address of Node's releases. node-gyp reads the same variable. */
export function nodeSite(): string {
  return (process.env['NODEJS_ORG_MIRROR'] || 'https://nodejs.org/dist').replace(/\/+$/, '')
}

/** Writes `bin/node` and `LICENSE` into `folder`, or nothing if the archive is not the published one. `system` is like `linux-x64`. */
export async function downloadNode(site: string, version: string, system: string, folder: string): Promise<void> {
  const top = `node-v${version}-${system}`
  const [sumsUrl, archiveUrl] = [`${site}/v${version}/SHASUMS256.txt`, `${site}/v${version}/${top}.tar.gz`]
  const refusal = (cause: string): Error => new Error(`${cause}. Try again, or name another mirror in NODEJS_ORG_MIRROR.`)
  const sums = await download(sumsUrl, MAX_SUMS_MS, (cause) => new NodeSiteUnavailable(cause))
  const lines = sums.toString().split('\n')
  const published = lines.find((line) => line.endsWith(`  ${top}.tar.gz`))?.split(' ')[0]
  if (published === undefined) throw refusal(`${sumsUrl} does not list ${top}.tar.gz`)
  const archive = await download(archiveUrl, MAX_ARCHIVE_MS, refusal)
  const found = hash('sha256', archive)
  if (found !== published) throw refusal(`${archiveUrl} has the SHA-256 ${found}, but SHASUMS256.txt says ${published}`)
  const files = new Map<string, Buffer>()
  for await (const { name, body } of unpackArchive(Readable.from(archive))) files.set(name, await buffer(Readable.from(body)))
  const missing = Object.keys(MODES).find((name) => !files.has(`${top}/${name}`))
  if (missing !== undefined) throw refusal(`${archiveUrl} has no ${missing}`)
  for (const [name, mode] of Object.entries(MODES)) await putFile(path.join(folder, name), files.get(`${top}/${name}`)!, mode)
}

async function download(url: string, limitMs: number, failure: (cause: string) => Error): Promise<Buffer> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(limitMs) })
    const body = Buffer.from(await response.arrayBuffer())
    if (!response.ok) throw new Error(`HTTP ${response.status}`)
    return body
  } catch (error) {
    // When the network fails, fetch says only "fetch failed", and has the reason in `cause`.
    const { message, cause } = error as Error & { cause?: NodeJS.ErrnoException }
    throw failure(`${url} cannot be fetched (${cause?.code ?? message})`)
  }
}

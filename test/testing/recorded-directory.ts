/**
 * Data directories that released versions have written, kept as text in test/testdata.
 *
 * A recording has a line per file: path, permission bits, modification time in ms, bytes (deflated, base64). A hard link has path, `link`
 * and its target instead, because version 0.1 delivered single files as links.
 */
import { chmodSync, linkSync, mkdirSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import type { Agent } from './cluster.ts'

export const TESTDATA: string = path.join(import.meta.dirname, '../../../test/testdata')
/** The file of a recording that holds the result of `heldBy`, as the release itself has answered. */
export const LISTING = 'files/listing.json'

export function record(directory: string, recording: string): void {
  const names = new Map<number, string>()
  const lines = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .toSorted()
    .flatMap((name) => {
      const stats = statSync(path.join(directory, name))
      if (!stats.isFile() || ['reserve', 'api-token', 'gossip/owner'].includes(name)) return []
      if (names.has(stats.ino)) return `${name} link ${names.get(stats.ino)}\n`
      names.set(stats.ino, name)
      const bytes = deflateRawSync(readFileSync(path.join(directory, name))).toString('base64')
      return `${name} ${(stats.mode & 0o777).toString(8)} ${Math.round(stats.mtimeMs)} ${bytes}\n`
    })
  writeFileSync(recording, lines.join(''))
}

export function restore(recording: string, directory: string): void {
  for (const line of readFileSync(recording, 'utf8').trimEnd().split('\n')) {
    const [name = '', mode = '', third = '', bytes = ''] = line.split(' ')
    const file = path.join(directory, name)
    mkdirSync(path.dirname(file), { recursive: true })
    if (mode === 'link') {
      linkSync(path.join(directory, third), file)
      continue
    }
    writeFileSync(file, inflateRawSync(Buffer.from(bytes, 'base64')))
    chmodSync(file, Number.parseInt(mode, 8))
    utimesSync(file, Number(third) / 1000, Number(third) / 1000)
  }
}

/** An agent's own deliveries with their receipts, and its pinned contents with their bytes. Every release answers this. */
export async function heldBy(agent: Agent): Promise<unknown[]> {
  const { deliveries } = await agent.api<DeliveryList>('GET', '/v1/deliveries')
  const pinned = (await agent.contents()).filter((content) => content.pinned)
  const textOf = async (id: string): Promise<string> => (await fetch(`http://${agent.http}/v1/contents/${id}/data`)).text()
  return [
    deliveries.map(({ id, state, contentId, members }) => [
      id,
      state,
      contentId,
      members.map(({ name, receipt }) => name + receipt?.status),
    ]),
    await Promise.all(pinned.map(async ({ id, name, state }) => [id, name, state, await textOf(id)])),
  ]
}

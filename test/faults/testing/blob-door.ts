/**
 * Serves the blobs of an agent over HTTP as a mirror would, for tests. It is bundled with the agent (`programWith`).
 * Its port is in the file `door` of the data directory.
 */
import { writeFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { pipeline } from 'node:stream/promises'
import { isMainThread } from 'node:worker_threads'
import type { BlobSupply } from '#src/agent/deliveries/contents/blobs/blob-supply.js'

if (isMainThread && process.argv[2] === 'agent') void addDoor()

async function addDoor(): Promise<void> {
  const { Contents } = await import('#src/agent/deliveries/contents/contents.js')
  const open = Contents.open.bind(Contents)
  Contents.open = async (node, options) => {
    const contents = await open(node, options)
    const server = createServer((request, response) => void serve(contents.blobs, request, response))
    server.unref().listen(0, '127.0.0.1', () => {
      void writeFile(path.join(node.dataDirectory, 'door'), String((server.address() as AddressInfo).port))
    })
    return contents
  }
}

async function serve(blobs: BlobSupply, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const query = new URL(request.url ?? '', 'http://door').searchParams
  const left = new AbortController()
  response.on('close', () => left.abort())
  const size = query.get('size')
  const url = query.get('url')
  const from = Number(query.get('from') ?? 0)
  try {
    const blob = await blobs.open(
      {
        digest: query.get('digest') ?? '',
        ...(size === null ? {} : { size: Number(size) }),
        ...(url === null ? {} : { source: { url, headers: { authorization: query.get('secret') ?? 'none' } } }),
      },
      left.signal,
    )
    try {
      response.writeHead(200, {
        'x-from': blob.from,
        'x-content': blob.contentId,
        ...(blob.totalBytes === undefined ? {} : { 'content-length': blob.totalBytes - from }),
      })
      response.flushHeaders()
      await pipeline(blob.read(from, blob.totalBytes ?? Infinity, left.signal), response)
    } finally {
      blob.release()
    }
  } catch (error) {
    if (!response.headersSent) response.writeHead(502).end(String(error))
    else response.destroy()
  }
}

/** Serves the files of the dashboard's page, as Vite has built them (src/dashboard/page). They hold no data of the cluster. */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'

/** Every file that is served, with its media type. No other name reaches the file system. */
const MEDIA_TYPES: ReadonlyMap<string, string> = new Map([
  ['index.html', 'text/html; charset=utf-8'],
  ['page.js', 'text/javascript; charset=utf-8'],
  ['page.css', 'text/css; charset=utf-8'],
  ['icon.svg', 'image/svg+xml'],
])

/** The page runs its own script alone, talks to its own agent alone, cannot be framed, and cannot turn a string into markup. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

interface PageFile {
  readonly plain: Buffer
  readonly gzipped: Buffer
  readonly etag: string
}

const loaded = new Map<string, PageFile>()

/** Answers with a file of the page. Errors: route-not-found, internal (the package lacks it). */
export async function sendPageFile(name: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const mediaType = MEDIA_TYPES.get(name)
  if (mediaType === undefined) throw fail('route-not-found', { method: 'GET', path: `/dashboard/${name.slice(0, 200)}` })
  const file = loaded.get(name) ?? (await load(name))
  loaded.set(name, file)
  const headers = {
    'content-type': mediaType,
    'content-security-policy': CONTENT_SECURITY_POLICY,
    'x-content-type-options': 'nosniff',
    'cross-origin-resource-policy': 'same-origin',
    'referrer-policy': 'no-referrer',
    // The browser asks each time, so it gets the new page after an upgrade.
    'cache-control': 'no-cache',
    vary: 'accept-encoding',
    etag: file.etag,
  }
  if (request.headers['if-none-match'] === file.etag) return void response.writeHead(304, headers).end()
  const takesGzip = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(String(request.headers['accept-encoding']))
  const body = takesGzip ? file.gzipped : file.plain
  response.writeHead(200, { ...headers, ...(takesGzip && { 'content-encoding': 'gzip' }), 'content-length': body.length }).end(body)
}

async function load(name: string): Promise<PageFile> {
  const plain = await readFile(new URL(`../../../dashboard/page/${name}`, import.meta.url)).catch((error: unknown) => {
    throw fail('internal', { reason: `the dashboard's file ${name} cannot be read (${explainError(error)})` }, error)
  })
  return { plain, gzipped: await promisify(gzip)(plain), etag: `W/"${createHash('sha256').update(plain).digest('base64url')}"` }
}

/**
 * A program that plays many registries at one address. It makes up each image from the host, the name and the tag that it is asked for,
 * so a digest tells where an image came from. It prints `HOST PATH STATUS CLIENT` for each request.
 *
 * Its arguments are the address and a directory with certificates. Port 443 has `public.pem`, 444 has `company.pem`, 445 also demands a
 * client's certificate, and 5000 speaks plain HTTP on all addresses. The host `empty.test` has no images. Names that begin with `signed`
 * have a signature by gpg's default key, below `/signatures`.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { gzipSync } from 'node:zlib'
import { tarOf } from '#src/core/differences/testing/tar-fixture.js'

const [address, directory] = process.argv.slice(2)
const OCI = 'application/vnd.oci.image'
const MANIFEST = `${OCI}.manifest.v1+json`
const stored = new Map<string, Buffer>()

const read = (name: string): Buffer => readFileSync(`${directory}/${name}`)
const digestOf = (bytes: Buffer): string => `sha256:${createHash('sha256').update(bytes).digest('hex')}`
const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

/** Stores bytes in a repository, and returns their descriptor. */
function put(repository: string, bytes: Buffer, mediaType: string): object {
  stored.set(`${repository}@${digestOf(bytes)}`, bytes)
  return { mediaType, size: bytes.length, digest: digestOf(bytes) }
}

function imageOf(repository: string, tag: string): Buffer {
  const tar = Buffer.from(tarOf([{ name: 'origin', bytes: Buffer.from(`${repository}:${tag}`), time: 0 }]))
  const architecture = process.arch === 'x64' ? 'amd64' : process.arch
  const settings = json({ architecture, os: 'linux', config: {}, rootfs: { type: 'layers', diff_ids: [digestOf(tar)] } })
  const config = put(repository, settings, `${OCI}.config.v1+json`)
  const layer = put(repository, gzipSync(tar), `${OCI}.layer.v1.tar+gzip`)
  const manifest = json({ schemaVersion: 2, mediaType: MANIFEST, config, layers: [layer] })
  put(repository, manifest, MANIFEST)
  return manifest
}

/** A signature as containers-signature(5) defines it. */
function signatureOf(repository: string, digest: string): Buffer {
  const critical = {
    identity: { 'docker-reference': repository },
    image: { 'docker-manifest-digest': digest },
    type: 'atomic container signature',
  }
  return execFileSync('gpg', ['--batch', '--sign'], { input: json({ critical, optional: {} }) })
}

function find(host: string, path: string): Buffer | undefined {
  if (path === '/v2/') return json({})
  const [, signed, hash] = /^\/signatures\/(signed.*)@sha256=(\w+)\/signature-1$/.exec(path) ?? []
  if (signed !== undefined) return signatureOf(`${host}/${signed}`, `sha256:${hash}`)
  const [, name = '', reference] = /^\/v2\/(.+)\/(?:manifests|blobs)\/([^/]+)$/.exec(path) ?? []
  if (reference === undefined || host === 'empty.test') return undefined
  const repository = `${host}/${name}`
  return reference.includes(':') ? stored.get(`${repository}@${reference}`) : imageOf(repository, reference)
}

const answer: RequestListener = ({ url = '', headers: { host = '', 'user-agent': client = '' } }, response) => {
  const [path = ''] = url.split('?')
  const found = find(host, path)
  const body = found ?? json({ errors: [{ code: 'MANIFEST_UNKNOWN', message: 'manifest unknown' }] })
  const status = found === undefined ? 404 : 200
  process.stdout.write(`${host} ${path} ${status} ${client}\n`)
  response.writeHead(status, {
    'content-type': found !== undefined && path.includes('/manifests/') ? MANIFEST : 'application/json',
    'content-length': body.length,
    'docker-content-digest': digestOf(body),
    'docker-distribution-api-version': 'registry/2.0',
  })
  response.end(body)
}

const company = { cert: read('company.pem'), key: read('company.key') }
const servers = [
  createTlsServer({ cert: read('public.pem'), key: read('public.key') }, answer).listen(443, address),
  createTlsServer(company, answer).listen(444, address),
  createTlsServer({ ...company, requestCert: true, ca: read('client.pem') }, answer).listen(445, address),
  createServer(answer).listen(5000, '0.0.0.0'),
]
await Promise.all(servers.map((server) => once(server, 'listening')))
process.stdout.write('listening\n')

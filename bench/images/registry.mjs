/** Runs docker-registry on the host h0 of the testbed, with images that are written straight into its storage folder. */
import { createHash } from 'node:crypto'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, readSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeFile, onHost } from '../bed.mjs'
import { compress, nodeApplication, webApplication } from './builds.mjs'

const OCI = 'application/vnd.oci.image'
const PIECE_BYTES = 1 << 20
const START_LIMIT_MS = 20_000
export const REGISTRY_PORT = 5000
export const ACCEPT = `Accept: ${OCI}.manifest.v1+json`

/**
 * A registry's folder with two builds of the applications `web` and `node`, tagged `build-1` and `build-2`. It is made once, beside the web
 * application's layers. Layers are gzip; the difference between builds does not depend on the compressor.
 */
export function applications(given) {
  const { folder: images, builds } = webApplication(given)
  const folder = join(images, 'registry')
  if (existsSync(folder)) return folder
  process.stderr.write(`making a registry's folder in ${folder}, a minute once\n`)
  const making = `${folder}.${process.pid}`
  mkdirSync(making)
  const packed = (tar) => {
    const layer = join(making, 'layer.gz')
    compress(['gzip', '-6n'], tar, layer)
    return layer
  }
  for (const [at, layers] of builds.entries())
    addImage(
      making,
      'web',
      `build-${at + 1}`,
      layers.map((tar) => ({ tar, layer: packed })),
    )
  const tars = nodeApplication(making, (why) => {
    throw new Error(why)
  })
  for (const [at, tar] of tars.entries()) addImage(making, 'node', `build-${at + 1}`, [{ tar, layer: packed }])
  for (const tar of tars) rmSync(tar)
  renameSync(making, folder)
  return folder
}

/** Adds the image `REPOSITORY:build-1`, with one layer of `bytes` random bytes that is not an archive. */
export function addRandomLayer(folder, repository, bytes) {
  mkdirSync(folder, { recursive: true })
  addImage(folder, repository, 'build-1', [{ tar: makeFile(join(folder, 'layer'), bytes), layer: (tar) => tar }])
}

/** Adds an image; each of its layers is made of a tar archive by `layer`, whose file is moved. */
export function addImage(folder, repository, tag, layers) {
  const place = join(folder, 'docker/registry/v2')
  const put = (path, text) => {
    mkdirSync(join(place, path, '..'), { recursive: true })
    writeFileSync(join(place, path), text)
  }
  const link = (digest) => `${digest.replace(':', '/')}/link`
  const addBlob = (mediaType, file) => {
    const hash = hashOf(file)
    const digest = `sha256:${hash}`
    const size = statSync(file).size
    put(`repositories/${repository}/_layers/${link(digest)}`, digest)
    mkdirSync(join(place, `blobs/sha256/${hash.slice(0, 2)}/${hash}`), { recursive: true })
    renameSync(file, join(place, `blobs/sha256/${hash.slice(0, 2)}/${hash}/data`))
    return { mediaType, digest, size }
  }
  const addJson = (mediaType, content) => {
    const file = join(folder, 'json')
    writeFileSync(file, JSON.stringify(content))
    return addBlob(mediaType, file)
  }
  const diffIds = layers.map(({ tar }) => `sha256:${hashOf(tar)}`)
  const config = { architecture: 'amd64', os: 'linux', config: {}, rootfs: { type: 'layers', diff_ids: diffIds } }
  const mediaType = `${OCI}.manifest.v1+json`
  const { digest } = addJson(mediaType, {
    schemaVersion: 2,
    mediaType,
    config: addJson(`${OCI}.config.v1+json`, config),
    layers: layers.map(({ tar, layer }) => addBlob(`${OCI}.layer.v1.tar+gzip`, layer(tar))),
  })
  for (const path of [`revisions/${link(digest)}`, `tags/${tag}/current/link`, `tags/${tag}/index/${link(digest)}`])
    put(`repositories/${repository}/_manifests/${path}`, digest)
}

/** The blobs of an image, as its manifest in the folder lists them. */
export function blobsOf(folder, repository, tag) {
  const place = join(folder, 'docker/registry/v2')
  const digest = readFileSync(join(place, `repositories/${repository}/_manifests/tags/${tag}/current/link`), 'utf8').replace('sha256:', '')
  const { config, layers } = JSON.parse(readFileSync(join(place, `blobs/sha256/${digest.slice(0, 2)}/${digest}/data`), 'utf8'))
  return [...layers, config].map(({ digest: blob, size }) => ({ digest: blob, size }))
}

/**
 * Starts docker-registry on a host, with a folder of images or as a cache of another registry. `tls` has the files of its certificate and
 * key. It counts its requests, and the bytes sent of each blob.
 */
export async function startRegistry({ k, address, folder, cacheOf, tls, directory, processes }) {
  const config = join(directory, `registry-${k}.yml`)
  const storage = `storage: {filesystem: {rootdirectory: ${folder}}, cache: {blobdescriptor: inmemory}}`
  const proxy = cacheOf === undefined ? '' : `proxy: {remoteurl: "http://${cacheOf}:${REGISTRY_PORT}"}\n`
  const http = JSON.stringify({ addr: `${address}:${REGISTRY_PORT}`, tls })
  writeFileSync(config, `version: 0.1\nlog: {level: info}\n${storage}\nhttp: ${http}\n${proxy}`)
  // The logs are files. A pipe would fill while the bench waits for a command, and the registry would then answer nobody.
  const [accessLog, errorLog] = ['access', 'error'].map((name) => join(directory, `registry-${k}-${name}.log`))
  const files = [accessLog, errorLog].map((path) => openSync(path, 'w'))
  const child = onHost(k, ['docker-registry', 'serve', config], { stdio: ['ignore', ...files] })
  processes.push({ child })
  for (const file of files) closeSync(file)
  const errors = () => readFileSync(errorLog, 'utf8')
  for (const endsAt = performance.now() + START_LIMIT_MS; !errors().includes('listening on'); await sleep(50))
    if (child.exitCode !== null || performance.now() > endsAt) throw new Error(`docker-registry does not listen: ${errors().slice(-1000)}`)
  const requests = () => readFileSync(accessLog, 'utf8').split('\n').slice(0, -1)
  return { pid: child.pid, sent: () => sentBytes(requests()), requests: () => requests().length }
}

/** The bytes of each blob in the lines of an access log, by digest. */
function sentBytes(lines) {
  const sent = new Map()
  for (const line of lines) {
    const [, digest, bytes] = /"GET \/v2\/\S+\/blobs\/(sha256:\w+)\S* HTTP\S*" 20[06] (\d+)/.exec(line) ?? []
    if (digest !== undefined) sent.set(digest, (sent.get(digest) ?? 0) + Number(bytes))
  }
  return sent
}

function hashOf(path) {
  const hash = createHash('sha256')
  const buffer = Buffer.alloc(PIECE_BYTES)
  const file = openSync(path)
  for (let count = readSync(file, buffer); count > 0; count = readSync(file, buffer)) hash.update(buffer.subarray(0, count))
  closeSync(file)
  return hash.digest('hex')
}

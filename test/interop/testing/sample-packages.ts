/** Publishes packages for pip, npm, apt and conda on a `FileServer`. Each holds one file of given bytes. Each function returns its URL. */
import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { crc32 } from 'node:zlib'
import { fileOf, packArchive } from '#src/system/tar/tar-gzip.js'
import { sha256 } from '../../testing/cluster.ts'
import type { FileServer } from './file-server.ts'

/** A wheel that installs `NAME/data.bin`. As at PyPI, the index is on one host and the file on another. */
export function publishWheel(index: FileServer, host: FileServer, name: string, data: Buffer, version: string = '1.0'): string {
  const info = `${name}-${version}.dist-info`
  const files = {
    [`${name}/data.bin`]: data,
    [`${info}/METADATA`]: Buffer.from(`Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n`),
    [`${info}/WHEEL`]: Buffer.from('Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n'),
  }
  const record = [...Object.keys(files), `${info}/RECORD`].map((file) => `${file},,\n`).join('')
  const wheel = zipOf({ ...files, [`${info}/RECORD`]: Buffer.from(record) })
  const file = `${name}-${version}-py3-none-any.whl`
  const url = `/packages/${file}`
  host.put(url, wheel)
  host.put(`${url}.metadata`, files[`${info}/METADATA`]!)
  const link = `<a href="${host.origin}${url}#sha256=${sha256(wheel)}" data-core-metadata="true">${file}</a>`
  index.put(`/simple/${name}/`, `<!DOCTYPE html><html><body>${link}</body></html>`, 'text/html')
  return url
}

/** A package that installs `node_modules/NAME/data.bin`. The name may have a scope. */
export async function publishNpmPackage(registry: FileServer, name: string, data: Buffer): Promise<string> {
  const manifest = { name, version: '1.0.0' }
  const tarball = await buffer(packArchive([fileOf('package/package.json', JSON.stringify(manifest)), fileOf('package/data.bin', data)]))
  const url = `/${name}/-/${name.split('/').at(-1)}-1.0.0.tgz`
  registry.put(url, tarball)
  const dist = { tarball: registry.origin + url, integrity: `sha512-${createHash('sha512').update(tarball).digest('base64')}` }
  const document = { name, 'dist-tags': { latest: '1.0.0' }, versions: { '1.0.0': { ...manifest, dist } } }
  registry.put(`/${name.replace('/', '%2f')}`, JSON.stringify(document), 'application/json')
  return url
}

/** Makes `base` a flat repository of one package. apt does not look into a file that it only downloads, so `data` is the whole file. */
export function publishDeb(server: FileServer, base: string, name: string, data: Buffer): string {
  const file = `pool/${name}_1.0_all.deb`
  const fields = { Package: name, Version: '1.0', Architecture: 'all', Filename: file, Size: data.length, SHA256: sha256(data) }
  const list = Buffer.from(Object.entries(fields).reduce((text, [field, value]) => `${text}${field}: ${value}\n`, ''))
  server.put(`${base}/${file}`, data)
  server.put(`${base}/Packages`, list)
  server.put(`${base}/Release`, `Date: ${new Date().toUTCString()}\nSHA256:\n ${sha256(list)} ${list.length} Packages\n`)
  return `${base}/${file}`
}

/** Makes `base` a channel of one package, which installs `NAME/data.bin`. micromamba recognises the compression by the bytes. */
export async function publishCondaPackage(server: FileServer, base: string, name: string, data: Buffer): Promise<string> {
  const index = { name, version: '1.0', build: '0', build_number: 0, depends: [], noarch: 'generic', subdir: 'noarch' }
  const paths = { paths_version: 1, paths: [{ _path: `${name}/data.bin`, path_type: 'hardlink', size_in_bytes: data.length }] }
  const info = Object.entries({ index, paths }).map(([file, value]) => fileOf(`info/${file}.json`, JSON.stringify(value)))
  const archive = await buffer(packArchive([...info, fileOf(`${name}/data.bin`, data)]))
  const file = `${name}-1.0-0.tar.bz2`
  const packages = { [file]: { ...index, size: archive.length, sha256: sha256(archive) } }
  server.put(`${base}/noarch/${file}`, archive)
  server.put(`${base}/noarch/repodata.json`, JSON.stringify({ info: { subdir: 'noarch' }, packages }), 'application/json')
  return `${base}/noarch/${file}`
}

/** A zip archive without compression (APPNOTE.TXT §4.3). */
function zipOf(files: Readonly<Record<string, Buffer>>): Buffer {
  const [entries, directory]: [Buffer[], Buffer[]] = [[], []]
  let offset = 0
  for (const [path, data] of Object.entries(files)) {
    const name = Buffer.from(path)
    const common = Buffer.concat([shorts(20, 0, 0, 0, 33), longs(crc32(data), data.length, data.length), shorts(name.length, 0)])
    entries.push(Buffer.concat([longs(0x04_03_4b_50), common, name, data]))
    directory.push(Buffer.concat([longs(0x02_01_4b_50), shorts(20), common, shorts(0, 0, 0), longs(0, offset), name]))
    offset += entries.at(-1)!.length
  }
  const listing = Buffer.concat(directory)
  const end = [longs(0x06_05_4b_50), shorts(0, 0, entries.length, entries.length), longs(listing.length, offset), shorts(0)]
  return Buffer.concat([...entries, listing, ...end])
}

function shorts(...values: number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value & 255, value >>> 8]))
}

function longs(...values: number[]): Buffer {
  return shorts(...values.flatMap((value) => [value & 0xff_ff, value >>> 16]))
}

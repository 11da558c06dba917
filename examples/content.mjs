// Cuts two versions of a file into chunks, makes their manifests, and finds the chunks that differ: node examples/content.mjs
import { createHash } from 'node:crypto'
import { blake3 } from '@napi-rs/blake-hash'
import { averageChunkBytes, buildSealed, Chunker, toHex } from 'polycast/content'

const print = (line) => process.stdout.write(`${line}\n`)

function manifestOf(bytes) {
  const averageBytes = averageChunkBytes(bytes.length)
  const chunker = new Chunker(averageBytes)
  const lengths = [...chunker.push(bytes), ...chunker.finish()]
  let offset = 0
  const hashes = Buffer.concat(lengths.map((length) => blake3(bytes.subarray(offset, (offset += length)))))
  return buildSealed({ lengths, hashes }, { averageBytes, mediaType: '', treeBytes: 0, hash: blake3 })
}

const hashesOf = (manifest) => Array.from({ length: manifest.knownChunks }, (_, chunk) => toHex(manifest.chunkHash(chunk)))

const older = createHash('shake256', { outputLength: 1_000_000 }).update('any bytes').digest()
const newer = Buffer.concat([Buffer.from('a new beginning'), older])
const known = new Set(hashesOf(manifestOf(older)))
const manifest = manifestOf(newer)

print(`content ${toHex(manifest.contentId()).slice(0, 16)}`)
print(`${hashesOf(manifest).filter((hash) => !known.has(hash)).length} of ${manifest.knownChunks} chunks are new`)
print(`the right bytes verify: ${manifest.verifyChunk(0, newer.subarray(0, manifest.chunkBytes(0)))}`)
print(`other bytes verify: ${manifest.verifyChunk(0, older.subarray(0, manifest.chunkBytes(0)))}`)

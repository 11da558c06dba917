/** One node's end of a plain copy (plain-copies.ts): `node plain-receiver.js HOST PORT file|tar DEST`. */
import { createWriteStream } from 'node:fs'
import { connect } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { unpackTar } from 'modern-tar/fs'

const [host = '', port, format, dest = ''] = process.argv.slice(2)
try {
  await pipeline(connect(Number(port), host), format === 'tar' ? unpackTar(dest) : createWriteStream(dest))
} catch (error) {
  process.stderr.write((error as Error).message)
  process.exitCode = 1
}

/** Bytes for the cluster: from an argument, or from standard input. */
import { createReadStream, fstatSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { failure } from '../client/failure.ts'
import type { GivenBytes } from '../../agent/api/http/schemas/schemas-gossip.ts'

/** The most that is read from standard input. Gossip has far lower limits, and reports them itself. */
const MAX_INPUT_BYTES = 256 * 1024
/** The limit for the payload of an event: the largest value of the option event-payload-limit. */
export const MAX_EVENT_BYTES: number = 64 * 1024 * 1024

/** The bytes of an argument: its text, standard input for `-`, or none if it is absent. Errors: usage. */
export async function givenBytes(argument: string | undefined, maxBytes: number = MAX_INPUT_BYTES): Promise<GivenBytes> {
  if (argument === undefined) return {}
  if (argument !== '-') return { text: argument }
  return { payload: (await readInput(maxBytes)).toString('base64') }
}

/** Standard input to its end. Errors: usage (too long, or a directory). */
export async function readInput(maxBytes: number = MAX_INPUT_BYTES): Promise<Buffer> {
  const pieces: Buffer[] = []
  let bytes = 0
  for await (const piece of (await standardInput()) as AsyncIterable<Buffer>) {
    bytes += piece.length
    if (bytes > maxBytes) throw await failure('usage', { reason: `Standard input has more than ${maxBytes} bytes.` })
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}

/** Use it in the place of `process.stdin`, which is empty for a directory or a block device. Errors: usage. */
export async function standardInput(): Promise<Readable> {
  const stats = fstatSync(0)
  if (stats.isDirectory()) throw await failure('usage', { reason: 'Standard input is a directory. Give a file or a pipe.' })
  return stats.isBlockDevice() ? createReadStream('', { fd: 0 }) : process.stdin
}

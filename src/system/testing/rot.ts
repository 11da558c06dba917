/** Changes files as a bad disk does: their size and time stay. */
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'

/** Flips the lowest bit of a byte, after which most text still parses. A second call undoes it. */
export function flipBit(file: string, at: number): void {
  writeUnnoticed(file, Uint8Array.of(fs.readFileSync(file).at(at)! ^ 1), at)
}

/** Overwrites bytes, and keeps the file's time to the nanosecond, which Node cannot set. */
export function writeUnnoticed(file: string, bytes: Uint8Array, offset: number): void {
  const descriptor = fs.openSync(file, 'r+')
  try {
    const time = String(fs.fstatSync(descriptor, { bigint: true }).mtimeNs).replace(/\d{9}$/, '.$&')
    fs.writeSync(descriptor, bytes, 0, bytes.length, offset)
    // The file is passed as standard output, because an agent may give its name to another one meanwhile.
    execFileSync('touch', ['-m', '-d', `@${time}`, '-'], { stdio: ['ignore', descriptor, 'inherit'] })
  } finally {
    fs.closeSync(descriptor)
  }
}

/** Each version of these bytes that has the lowest bit of one byte flipped, with that byte's position. */
export function* withEachFlip(bytes: Buffer): Generator<[Buffer, number]> {
  for (const [at, byte] of bytes.entries()) yield [Buffer.from(bytes).fill(byte ^ 1, at, at + 1), at]
}

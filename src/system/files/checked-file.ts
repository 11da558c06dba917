/**
 * Checksums for small files whose format has no room for one, because people or other programs read them. The file `NAME.sum` beside
 * such a file holds its inode number, size and time of modification, and its CRC-32.
 *
 * A checksum counts only while the first three still fit. So a file may be edited or replaced by hand or by a program, and only
 * bytes that have changed without a write are reported.
 */
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { writeAside } from './write-aside.ts'

/** Reads a file. Throws errno errors: EBADMSG for a wrong checksum, as file systems with checksums do. */
export function readChecked(path: string): Buffer {
  const { bytes, stamp, sum, noted } = look(path)
  if (noted.startsWith(stamp) && noted !== sum) throw Object.assign(new Error(`${path} does not match its checksum`), { code: 'EBADMSG' })
  return bytes
}

/** Notes the checksum of a file as it is now. `prepare` gets the checksum's file before that has its name. Never rejects. */
export async function noteChecksum(path: string, prepare?: (file: FileHandle) => Promise<void>): Promise<void> {
  try {
    const { sum, noted } = look(path)
    if (noted !== sum) await writeAside(`${path}.sum`, (file) => file.writeFile(sum).then(() => prepare?.(file)), { isDurable: false })
  } catch {
    // The file is missing, or the disk is full. A file without a checksum is still read.
  }
}

function look(path: string): { bytes: Buffer; stamp: string; sum: string; noted: string } {
  const descriptor = openSync(path, 'r')
  try {
    const bytes = readFileSync(descriptor)
    const { ino, mtimeNs } = fstatSync(descriptor, { bigint: true })
    const stamp = `${ino} ${bytes.length} ${mtimeNs} `
    return { bytes, stamp, sum: sealed(stamp + crc32(bytes)), noted: notedFor(path) }
  } finally {
    closeSync(descriptor)
  }
}

/** Empty if the checksum's file is missing, unreadable or itself damaged. */
function notedFor(path: string): string {
  try {
    const noted = readFileSync(`${path}.sum`, 'latin1')
    return noted === sealed(noted.slice(0, noted.lastIndexOf(' '))) ? noted : ''
  } catch {
    return ''
  }
}

function sealed(text: string): string {
  return `${text} ${crc32(text)}\n`
}

/**
 * Reads and writes the zip archives of Java builds (PKWARE's APPNOTE §4.3), without Zip64. An entry keeps its compressed bytes, so an
 * unchanged file is copied bit for bit: `{ name, method, crc, size, compressed }`, and `timeSec` for writing.
 */
import { execFileSync } from 'node:child_process'
import { crc32, inflateRawSync } from 'node:zlib'

const STORED = 0
const DEFLATED = 8
const SIGNATURES = { local: 0x04034b50, central: 0x02014b50, end: 0x06054b50 }
const HEADER_BYTES = { local: 30, central: 46, end: 22 }
const UTF8_NAMES = 0x0800
const MADE_BY_UNIX = 0x031e
const ATTRIBUTES = { directory: 0x41ed0010, file: 0x81a40000 }
/** Perl has the system's zlib, which compresses as the JDK does. Node's own zlib gives other bytes. */
const DEFLATE_IN_PERL = `
  binmode STDIN; binmode STDOUT; local $/;
  my ($zlib) = Compress::Raw::Zlib::Deflate->new(-Level => 6, -WindowBits => -15, -MemLevel => 8, -AppendOutput => 1);
  my $out = ""; $zlib->deflate(scalar <STDIN>, $out); $zlib->flush($out); print $out;`

export function readZip(zip) {
  let end = zip.length - HEADER_BYTES.end
  while (zip.readUInt32LE(end) !== SIGNATURES.end) end--
  const entries = []
  for (let at = zip.readUInt32LE(end + 16); entries.length < zip.readUInt16LE(end + 10);) {
    const nameEnd = at + HEADER_BYTES.central + zip.readUInt16LE(at + 28)
    const local = zip.readUInt32LE(at + 42)
    const start = local + HEADER_BYTES.local + zip.readUInt16LE(local + 26) + zip.readUInt16LE(local + 28)
    entries.push({
      name: zip.toString('utf8', at + HEADER_BYTES.central, nameEnd),
      method: zip.readUInt16LE(at + 10),
      crc: zip.readUInt32LE(at + 16),
      size: zip.readUInt32LE(at + 24),
      compressed: zip.subarray(start, start + zip.readUInt32LE(at + 20)),
    })
    at = nameEnd + zip.readUInt16LE(at + 30) + zip.readUInt16LE(at + 32)
  }
  return entries
}

export function writeZip(entries) {
  const files = []
  const directory = []
  let offset = 0
  for (const entry of entries) {
    const name = Buffer.from(entry.name)
    const local = localHeader(entry, name.length)
    const central = Buffer.alloc(HEADER_BYTES.central)
    central.writeUInt32LE(SIGNATURES.central, 0)
    central.writeUInt16LE(MADE_BY_UNIX, 4)
    local.copy(central, 6, 4)
    central.writeUInt32LE(entry.name.endsWith('/') ? ATTRIBUTES.directory : ATTRIBUTES.file, 38)
    central.writeUInt32LE(offset, 42)
    files.push(local, name, entry.compressed)
    directory.push(central, name)
    offset += local.length + name.length + entry.compressed.length
  }
  const listed = Buffer.concat(directory)
  const end = Buffer.alloc(HEADER_BYTES.end)
  end.writeUInt32LE(SIGNATURES.end, 0)
  end.writeUInt16LE(entries.length, 8)
  end.writeUInt16LE(entries.length, 10)
  end.writeUInt32LE(listed.length, 12)
  end.writeUInt32LE(offset, 16)
  return Buffer.concat([...files, listed, end])
}

export function contentOf({ method, compressed }) {
  return method === DEFLATED ? inflateRawSync(compressed) : compressed
}

export function fileEntry(name, data) {
  const compressed = execFileSync('perl', ['-MCompress::Raw::Zlib', '-e', DEFLATE_IN_PERL], { input: data, maxBuffer: 1 << 30 })
  return { name, method: DEFLATED, crc: crc32(data), size: data.length, compressed }
}

export function directoryEntry(name) {
  return { name, method: STORED, crc: 0, size: 0, compressed: Buffer.alloc(0) }
}

function localHeader({ method, crc, size, compressed, timeSec }, nameBytes) {
  const time = new Date(timeSec * 1000)
  const header = Buffer.alloc(HEADER_BYTES.local)
  header.writeUInt32LE(SIGNATURES.local, 0)
  // The version of the format that a reader needs: 1.0 or 2.0.
  header.writeUInt16LE(method === STORED ? 10 : 20, 4)
  header.writeUInt16LE(UTF8_NAMES, 6)
  header.writeUInt16LE(method, 8)
  header.writeUInt16LE((time.getUTCHours() << 11) | (time.getUTCMinutes() << 5) | (time.getUTCSeconds() >> 1), 10)
  header.writeUInt16LE(((time.getUTCFullYear() - 1980) << 9) | ((time.getUTCMonth() + 1) << 5) | time.getUTCDate(), 12)
  header.writeUInt32LE(crc, 14)
  header.writeUInt32LE(compressed.length, 18)
  header.writeUInt32LE(size, 22)
  header.writeUInt16LE(nameBytes, 26)
  return header
}

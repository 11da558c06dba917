/**
 * Appends a note to a 64-bit little-endian ELF executable (System V ABI, chapter 5). Node looks there for its embedded application.
 *
 * No byte of code or data moves, so the symbol tables that addons are linked by stay as they are. The file grows by one read-only segment:
 *
 *     segment = program headers (the old ones, and one each for this segment and the note) | note
 *     note    = name size u32 | content size u32 | type u32 | name, NUL, padded to 4 | content, padded to 4
 */

const HEADER = { tableOffset: 32, entryBytes: 54, entryCount: 56 }
const ENTRY = { type: 0, flags: 4, offset: 8, address: 16, physicalAddress: 24, fileBytes: 32, memoryBytes: 40, align: 48 }
const ENTRY_BYTES = 56
const [PT_LOAD, PT_NOTE, PT_PHDR] = [1, 4, 6]
const READABLE = 4
/** The largest page size of the processors that Linux runs this on. */
const PAGE_BYTES = 65_536

/** Returns the pieces of the new file, in order. */
export function withNote(executable: Buffer, name: string, content: Buffer): Buffer[] {
  if (executable.toString('latin1', 0, 6) !== '\x7fELF\x02\x01' || executable.readUInt16LE(HEADER.entryBytes) !== ENTRY_BYTES)
    throw new Error('this is no 64-bit little-endian ELF file')
  const tableOffset = read(executable, HEADER.tableOffset)
  const entries = Array.from({ length: executable.readUInt16LE(HEADER.entryCount) }, (_, index) =>
    executable.subarray(tableOffset + index * ENTRY_BYTES, tableOffset + (index + 1) * ENTRY_BYTES),
  )
  const loads = entries.filter((entry) => entry.readUInt32LE(ENTRY.type) === PT_LOAD)
  // Linux before 5.18 assumes that the program headers lie as far from the first segment in memory as they do in the file.
  const base = read(loads[0]!, ENTRY.address) - read(loads[0]!, ENTRY.offset)
  const memoryEnd = Math.max(...loads.map((entry) => read(entry, ENTRY.address) + read(entry, ENTRY.memoryBytes)))
  const start = roundUp(Math.max(executable.length, memoryEnd - base), PAGE_BYTES)
  const entryOf = (type: number, offset: number, bytes: number, align: number): Buffer => {
    const entry = Buffer.alloc(ENTRY_BYTES)
    entry.writeUInt32LE(type, ENTRY.type)
    entry.writeUInt32LE(READABLE, ENTRY.flags)
    const fields = { offset, address: base + offset, physicalAddress: base + offset, fileBytes: bytes, memoryBytes: bytes, align }
    for (const [field, value] of Object.entries(fields)) entry.writeBigUInt64LE(BigInt(value), ENTRY[field as keyof typeof fields])
    return entry
  }
  const note = noteOf(name, content)
  const tableBytes = (entries.length + 2) * ENTRY_BYTES
  const table = [
    ...entries.map((entry) => (entry.readUInt32LE(ENTRY.type) === PT_PHDR ? entryOf(PT_PHDR, start, tableBytes, 8) : entry)),
    entryOf(PT_LOAD, start, tableBytes + note.length, PAGE_BYTES),
    entryOf(PT_NOTE, start + tableBytes, note.length, 4),
  ]
  const header = Buffer.from(executable.subarray(0, HEADER.entryCount + 2))
  header.writeBigUInt64LE(BigInt(start), HEADER.tableOffset)
  header.writeUInt16LE(table.length, HEADER.entryCount)
  return [header, executable.subarray(header.length), Buffer.alloc(start - executable.length), ...table, note]
}

function noteOf(name: string, content: Buffer): Buffer {
  const contentOffset = 12 + roundUp(name.length + 1, 4)
  const note = Buffer.alloc(contentOffset + roundUp(content.length, 4))
  note.writeUInt32LE(name.length + 1, 0)
  note.writeUInt32LE(content.length, 4)
  note.write(name, 12, 'latin1')
  content.copy(note, contentOffset)
  return note
}

function read(bytes: Buffer, offset: number): number {
  return Number(bytes.readBigUInt64LE(offset))
}

function roundUp(value: number, unit: number): number {
  return Math.ceil(value / unit) * unit
}

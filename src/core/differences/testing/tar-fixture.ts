/** For tests: tars like those in layers, and the changes that a rebuild makes to them. */
import { concatBytes, utf8Encode } from '../../lib/bytes.ts'
import type { Random } from '../../lib/random.ts'

export interface TarFile {
  readonly name: string
  readonly bytes: Uint8Array
  /** Seconds since 1970. */
  readonly time: number
}

const BLOCK_BYTES = 512
const WORDS = 'the of and to in is that for it as was with be by on not he his but at are this have from or had an they which one'.split(
  ' ',
)

/** Random files. Most compress like the files of a program, and some not at all. */
export function someFiles(random: Random, count: number, meanBytes: number): TarFile[] {
  return Array.from({ length: count }, (_, i) => {
    const length = random.below(2 * meanBytes + 1)
    const bytes = random.below(4) === 0 ? noise(random, length) : words(random, length)
    return { name: `app/${random.pick(WORDS)}/${i}`, bytes, time: 1_700_000_000 }
  })
}

/** The same files as the next build has them: each with a new time, one edited, one added, one gone. */
export function rebuilt(random: Random, files: readonly TarFile[]): TarFile[] {
  const next = files.map((file) => ({ ...file, time: file.time + 86_400 }))
  if (next.length === 0) return next
  const edited = random.below(next.length)
  const { bytes, ...rest } = next[edited] as TarFile
  const at = random.below(bytes.length + 1)
  next[edited] = { ...rest, bytes: concatBytes([bytes.subarray(0, at), utf8Encode('edited'), bytes.subarray(at + random.below(9))]) }
  next.splice(random.below(next.length), 1)
  next.splice(random.below(next.length + 1), 0, { name: 'app/added', bytes: words(random, 3000), time: 1_700_086_400 })
  return next
}

/** The tar of files (POSIX ustar), with the blocks of zeros at its end. */
export function tarOf(files: readonly TarFile[]): Uint8Array {
  const parts = files.flatMap(({ name, bytes, time }) => {
    const filling = new Uint8Array((BLOCK_BYTES - (bytes.length % BLOCK_BYTES)) % BLOCK_BYTES)
    return [headerOf(name, bytes.length, time), bytes, filling]
  })
  return concatBytes([...parts, new Uint8Array(2 * BLOCK_BYTES)])
}

function headerOf(name: string, length: number, time: number): Uint8Array {
  const header = new Uint8Array(BLOCK_BYTES)
  const put = (at: number, text: string): void => header.set(utf8Encode(text), at)
  const octal = (value: number, digits: number): string => `${value.toString(8).padStart(digits, '0')}\0`
  put(0, name)
  put(100, octal(0o644, 7) + octal(0, 7) + octal(0, 7) + octal(length, 11) + octal(time, 11))
  put(148, '        0')
  put(257, 'ustar\u000000')
  const sum = header.reduce((all, byte) => all + byte, 0)
  put(148, `${octal(sum, 6)} `)
  return header
}

function words(random: Random, length: number): Uint8Array {
  const text: string[] = []
  for (let bytes = 0; bytes < length; bytes += (text.at(-1) as string).length + 1) text.push(random.pick(WORDS))
  return utf8Encode(text.join(' ')).subarray(0, length)
}

function noise(random: Random, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  for (let i = 0; i < length; i++) bytes[i] = random.uint32()
  return bytes
}

/** Tells the compression of an archive or a layer by its first bytes. */

/** The first bytes of each format in hexadecimal, by the program that unpacks it. */
const SIGNATURES = { gzip: '1f8b08', zstd: '28b52ffd', xz: 'fd377a585a00', bzip2: '425a68', lz4: '04224d18' } as const

export type Compression = keyof typeof SIGNATURES

/** The length of the longest signature. */
export const SIGNATURE_BYTES = 6

/** Undefined for bytes in none of the known formats. */
export function compressionOf(head: Uint8Array): Compression | undefined {
  const start = Buffer.from(head.subarray(0, SIGNATURE_BYTES)).toString('hex')
  return (Object.keys(SIGNATURES) as Compression[]).find((name) => start.startsWith(SIGNATURES[name]))
}

import { Random } from '../../../../../core/lib/random.ts'

/** Rows as in a dump of a database, from a seed. They compress to less than a third. */
export function sampleRows(seed: number, bytes: number): Buffer {
  const random = new Random(seed)
  const rows = Array.from({ length: Math.ceil(bytes / 48) }, () => `INSERT INTO orders VALUES (${random.uint32()}, 'shipped', NULL);\n`)
  return Buffer.alloc(bytes, rows.join(''))
}

/** Parses the Range header of RFC 9110 §14, for ranges of bytes. */

/** Both ends are inclusive. */
export interface ByteRange {
  readonly first: number
  readonly last: number
}

/** The bytes to send: the whole, a part, or nothing because no byte of it is there. */
export type RangeAnswer = { readonly kind: 'whole' } | ({ readonly kind: 'part' } & ByteRange) | { readonly kind: 'unsatisfiable' }

/** Parses a Range header for `totalBytes`. One that is not understood, or asks for several ranges, gives the whole, as the RFC allows. */
export function parseRange(header: string | undefined, totalBytes: number): RangeAnswer {
  const [text, ...others] = rangesIn(header) ?? []
  const range = text === undefined || others.length > 0 ? undefined : readRange(text, totalBytes)
  if (range === undefined || range === 'backwards') return { kind: 'whole' }
  return range === 'nowhere' ? { kind: 'unsatisfiable' } : { kind: 'part', ...range }
}

/**
 * Parses a Range header that may ask for several ranges. Returns them in the header's order, without the unsatisfiable ones, so perhaps
 * none. Undefined means the whole: the header is missing or not understood.
 */
export function parseRanges(header: string | undefined, totalBytes: number): ByteRange[] | undefined {
  const ranges = rangesIn(header)?.map((text) => readRange(text, totalBytes))
  if (ranges === undefined || ranges.includes(undefined)) return undefined
  return ranges.filter((range) => typeof range === 'object')
}

function rangesIn(header: string | undefined): string[] | undefined {
  const list = /^\s*bytes\s*=(?<list>.*)$/is.exec(header ?? '')?.groups?.['list']
  // A list may have empty elements (RFC 9110 §5.6.1).
  const ranges = list?.split(',').filter((text) => text.trim() !== '')
  return ranges?.length === 0 ? undefined : ranges
}

/** Parses one range. Undefined if the text is not a range. */
function readRange(text: string, totalBytes: number): ByteRange | 'nowhere' | 'backwards' | undefined {
  const [, from = '', to = ''] = /^\s*(\d{0,15})\s*-\s*(\d{0,15})\s*$/.exec(text) ?? []
  if (from === '' && to === '') return undefined
  if (from === '') {
    const suffix = Number(to)
    if (suffix === 0 || totalBytes === 0) return 'nowhere'
    return { first: Math.max(0, totalBytes - suffix), last: totalBytes - 1 }
  }
  const first = Number(from)
  if (to !== '' && Number(to) < first) return 'backwards'
  if (first >= totalBytes) return 'nowhere'
  return { first, last: to === '' ? totalBytes - 1 : Math.min(Number(to), totalBytes - 1) }
}

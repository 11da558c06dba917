/**
 * The types of DNS messages as mDNS uses them (RFC 1035 §4, RFC 6762 §18): names, questions and records. `dns-codec.ts` reads and writes
 * them.
 *
 * A name is a list of labels, without the root's empty one. Labels are text and may hold dots and spaces, as service names do (RFC 6763
 * §4.1.1). ASCII letters compare without case. Only class IN is supported. In a question, the top bit of the class asks for a unicast
 * answer. In a record, it says that the record replaces all others of its name and type.
 */
import { toHex } from '../../lib/bytes.ts'

export type DnsName = readonly string[]

/** The supported record types, and the question type ANY. */
export const DNS_TYPES = { A: 1, PTR: 12, TXT: 16, AAAA: 28, SRV: 33, NSEC: 47, ANY: 255 } as const

export type RecordData =
  /** A or AAAA: 4 or 16 bytes. */
  | { readonly kind: 'address'; readonly address: Uint8Array }
  | { readonly kind: 'pointer'; readonly target: DnsName }
  | { readonly kind: 'service'; readonly priority: number; readonly weight: number; readonly port: number; readonly target: DnsName }
  /** TXT: strings of at most 255 bytes. */
  | { readonly kind: 'texts'; readonly texts: readonly Uint8Array[] }
  /** NSEC: the types that a name has, ascending. */
  | { readonly kind: 'types'; readonly next: DnsName; readonly types: readonly number[] }
  /** The data of an unsupported type. */
  | { readonly kind: 'other'; readonly bytes: Uint8Array }

export interface DnsQuestion {
  readonly name: DnsName
  /** A value of `DNS_TYPES`, or another number. */
  readonly type: number
  /** QU: the answer may come by unicast. */
  readonly wantsUnicast: boolean
}

export interface DnsRecord {
  readonly name: DnsName
  readonly type: number
  /** The cache-flush bit: all other records of this name and type are void. */
  readonly isFlush: boolean
  /** 0 says that the record is void. */
  readonly ttlSec: number
  readonly data: RecordData
}

export interface DnsMessage {
  /** 0 in mDNS. Answers to ordinary resolvers repeat the id of the query. */
  readonly id: number
  readonly isResponse: boolean
  /** TC: in a query, it means that more known answers follow. */
  readonly isTruncated: boolean
  readonly questions: readonly DnsQuestion[]
  readonly answers: readonly DnsRecord[]
  readonly authorities: readonly DnsRecord[]
  readonly additionals: readonly DnsRecord[]
}

/** A query or response that holds only the given parts. */
export function dnsMessage(isResponse: boolean, parts: Partial<DnsMessage>): DnsMessage {
  return { id: 0, isTruncated: false, questions: [], answers: [], authorities: [], additionals: [], ...parts, isResponse }
}

/** A key that is equal for equal names. No label contains the byte that separates the labels in it. */
export function nameKey(name: DnsName): string {
  let key = ''
  for (const label of name) key += `${NOT_PLAIN.test(label) ? plainLabel(label) : label}\0`
  return key
}

/** A fast path: there are many labels, and nearly all are lower case already. */
const NOT_PLAIN = /[A-Z\0]/

function plainLabel(label: string): string {
  return label.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase()).replaceAll('\0', '\u{fffd}')
}

export function isSameName(a: DnsName, b: DnsName): boolean {
  return a.length === b.length && a.every((label, index) => label === b[index] || plainLabel(label) === plainLabel(b[index]!))
}

/** A name for display. Dots within a label are escaped with a backslash. */
export function nameText(name: DnsName): string {
  return name.map((label) => label.replaceAll(/[.\\]/g, '\\$&')).join('.')
}

/** A key that is equal for records with the same name, type and data, regardless of their TTL. */
export function recordKey({ name, type, data }: DnsRecord): string {
  return `${nameKey(name)}\0/${type}/${dataKey(data)}`
}

function dataKey(data: RecordData): string {
  switch (data.kind) {
    case 'address':
      return toHex(data.address)
    case 'pointer':
      return nameKey(data.target)
    case 'service':
      return `${data.priority} ${data.weight} ${data.port} ${nameKey(data.target)}`
    case 'texts':
      return data.texts.map(toHex).join('.')
    case 'types':
      return `${nameKey(data.next)}\0${data.types.join('.')}`
    case 'other':
      return toHex(data.bytes)
  }
}

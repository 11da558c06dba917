/**
 * Reads the configuration file: YAML with one key per option. Every scalar is taken as the text that was written.
 * The exceptions are unquoted `null` and `~`, which mean the same as nothing behind the colon.
 */

import { LineCounter, isCollection, isMap, isScalar, isSeq, parseAllDocuments, visit } from 'yaml'
import type { Document, Node, YAMLMap } from 'yaml'
import { fail } from '../../../system/errors.ts'
import type { RawValue } from './option-kinds.ts'
import { findSlip, slipInValue, withoutInvisibles } from './typing-slips.ts'
import type { Slip } from './typing-slips.ts'

/** One key of the file and the line that it is on, counted from 1. */
export interface FileEntry {
  readonly key: string
  readonly value: RawValue
  readonly line: number
}

/** Reads the text of a configuration file; the keys are not checked here. Throws `config-unreadable`. */
export function readConfigText(path: string, text: string): FileEntry[] {
  const lines = new LineCounter()
  // The library's check for unique keys is quadratic and takes a minute on the largest file. `requireUnique` does it instead.
  const options = { uniqueKeys: false, lineCounter: lines, prettyErrors: false }
  const plain = withoutInvisibles(text)
  const report = (slip: Slip | undefined): void => {
    if (slip !== undefined) throw unreadable(path, `line ${slip.line}: ${slip.reason}`)
  }
  const documents = [...parseAllDocuments(plain, { schema: 'failsafe', customTags: ['null'], ...options })]
  const refuse = (at: Node | number | null | undefined, reason: string): Error =>
    unreadable(path, `line ${lines.linePos((typeof at === 'number' ? at : at?.range?.[0]) ?? 0).line}: ${reason}`)
  const error = documents.flatMap((document) => document.errors)[0]
  if (error !== undefined) {
    report(findSlip(plain))
    throw refuse(error.pos[0], /call stack/.test(error.message) ? 'it is nested too deeply' : error.message)
  }
  const [document, another] = documents.filter(({ contents }) => contents !== null && !(isScalar(contents) && contents.value === null))
  if (document === undefined) return []
  if (another !== undefined) throw refuse(another.contents, 'a second document begins (---), but all options must be in one')
  if (!isMap(document.contents)) {
    report(findSlip(plain))
    throw refuse(document.contents, 'the file must be a map of options, one "option: value" per line')
  }
  visit(document, {
    Scalar(_, scalar) {
      const reason = scalar.type === 'PLAIN' ? slipInValue(plain.slice(scalar.range?.[0], scalar.range?.[1])) : undefined
      if (reason !== undefined) throw refuse(scalar, reason)
    },
  })
  requireUnique(document.contents, refuse)
  return document.contents.items.map(({ key, value }) => {
    if (!isScalar(key) || typeof key.value !== 'string') throw refuse(key, 'the key of an option is a single text')
    return { key: key.value, value: toRaw(document, key, value, refuse), line: lines.linePos(key.range?.[0] ?? 0).line }
  })
}

type Refuse = (at: Node | null, reason: string) => Error

function requireUnique(map: YAMLMap, refuse: Refuse): void {
  const seen = new Set<unknown>()
  for (const { key } of map.items) {
    if (!isScalar(key)) continue
    if (seen.has(key.value)) throw refuse(key, `keys must be unique, and ${String(key.value)} is there twice`)
    seen.add(key.value)
  }
}

const NESTED = 'no option takes lists or maps inside of others; a text with a colon and a space in it needs quotes'

/** The value of a key, with aliases resolved. */
function toRaw(document: Document, key: Node, node: Node | null, refuse: Refuse): RawValue {
  if (isMap(node)) requireUnique(node, refuse)
  const items = isMap(node) ? node.items.map((pair) => pair.value) : isSeq(node) ? node.items : []
  const nested = items.find((item) => isCollection(item))
  if (nested !== undefined) throw refuse(nested, NESTED)
  let value: unknown
  try {
    value = node?.toJS(document)
  } catch (error) {
    throw refuse(key, error instanceof Error ? error.message : String(error))
  }
  const toText = (one: unknown): string => {
    if (one === null || one === undefined) return ''
    if (typeof one !== 'string') throw refuse(key, NESTED)
    return one
  }
  if (Array.isArray(value)) return value.map(toText)
  if (typeof value !== 'object' || value === null) return toText(value)
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, toText(one)]))
}

function unreadable(path: string, reason: string): Error {
  return fail('config-unreadable', { path, reason })
}

/**
 * JSON Merge Patch (RFC 7396): the changes between two JSON documents, as a document.
 *
 * Objects are compared key by key, and `null` removes a key. Arrays and other values are replaced whole. So the documents must not contain
 * `null` themselves. Keys are data: `__proto__` is a key like any other.
 */
import { isRecord } from '../unknown-values.ts'

/** The patch that turns `before` into `after`; undefined if they are equal. */
export function makePatch(before: unknown, after: unknown): unknown {
  if (before === after) return undefined
  if (after === undefined) return null
  if (!isRecord(before) || !isRecord(after)) return JSON.stringify(before) === JSON.stringify(after) ? undefined : after
  const changes: [string, unknown][] = []
  for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const change = makePatch(ownValue(before, key), ownValue(after, key))
    if (change !== undefined) changes.push([key, change])
  }
  return changes.length === 0 ? undefined : Object.fromEntries(changes)
}

/** A copy of the document with the patch applied. Parts that the patch does not touch stay the same objects. */
export function applyPatch(document: unknown, patch: unknown): unknown {
  if (!isRecord(patch)) return patch
  const entries = new Map(isRecord(document) ? Object.entries(document) : [])
  for (const [key, change] of Object.entries(patch)) {
    if (change === null) entries.delete(key)
    else entries.set(key, applyPatch(entries.get(key), change))
  }
  return Object.fromEntries(entries)
}

function ownValue(object: Record<string, unknown>, key: string): unknown {
  return Object.hasOwn(object, key) ? object[key] : undefined
}

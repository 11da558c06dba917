/** Maps with a size limit that keep the most recently used entries. */

/** Puts an entry at the end of the map, and evicts the oldest entries beyond `limit`. */
export function remember<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, limit: number): void {
  map.delete(key)
  map.set(key, value)
  for (const oldest of map.keys()) {
    if (map.size <= limit) return
    map.delete(oldest)
  }
}

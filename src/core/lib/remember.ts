/** Maps with a size limit that keep the most recently used entries. */

/** Puts an entry at the end of the map, and evicts the oldest entries beyond `limit`. `onEvicted` hears of each after its removal. */
export function remember<Key, Value>(
  map: Map<Key, Value>,
  key: Key,
  value: Value,
  limit: number,
  onEvicted?: (value: Value, key: Key) => void,
): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= limit) return
  for (const [oldest, evicted] of map) {
    map.delete(oldest)
    onEvicted?.(evicted, oldest)
    if (map.size <= limit) return
  }
}

/** Runs `work` for each item, `width` at a time. If one fails, it waits for the running ones before it rejects. */
export async function forEachOf<T>(items: Iterable<T>, width: number, work: (item: T) => Promise<void>): Promise<void> {
  const iterator = items[Symbol.iterator]()
  const rest = { [Symbol.iterator]: () => iterator }
  let hasFailed = false
  const worker = async (): Promise<void> => {
    for (const item of rest) {
      if (hasFailed) return
      await work(item).catch((error: unknown) => {
        hasFailed = true
        throw error
      })
    }
  }
  const ends = await Promise.allSettled(Array.from({ length: Array.isArray(items) ? Math.min(width, items.length) : width }, worker))
  for (const end of ends) if (end.status === 'rejected') throw end.reason
}

const ENTRIES_PER_TURN = 8192

/** True for one index in thousands. A loop over all entries then waits for `setImmediate`, so that the thread's other work goes on. */
export function isTurnDue(index: number): boolean {
  return index % ENTRIES_PER_TURN === ENTRIES_PER_TURN - 1
}

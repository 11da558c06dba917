/**
 * Lets a thread's quick connections read one buffer at a time, one in each turn of the event loop. Node would read each of them 32 times in
 * a turn. A lane would then cut and send far less than it downloads, and the receivers would get most of a content after the download.
 */

/** In the order of their coming. A connection waits here at most once. */
const waiting = new Set<() => void>()
let nextTurn: NodeJS.Immediate | undefined

/** Calls `resume` in a later turn that it has to itself, unless the result is disposed of first. */
export function inOwnTurn(resume: () => void): Disposable {
  waiting.add(resume)
  nextTurn ??= setImmediate(takeTurn)
  return { [Symbol.dispose]: () => void waiting.delete(resume) }
}

function takeTurn(): void {
  const [first] = waiting
  if (first !== undefined) waiting.delete(first)
  nextTurn = waiting.size > 0 ? setImmediate(takeTurn) : undefined
  first?.()
}

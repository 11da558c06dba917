/** One JSON document a line, over a connection. */
import type { Socket } from 'node:net'

/**
 * Yields the incoming documents until the other side ends, and calls `onBytes` whenever a part of one arrives.
 * Rejects if a line is not JSON or is too long.
 */
export async function* jsonLines(socket: Socket, maxCharacters: number, onBytes?: () => void): AsyncGenerator<unknown, undefined> {
  let rest = ''
  // Keep the socket open: the caller may still write after it stops reading.
  const pieces = socket.setEncoding('utf8').iterator({ destroyOnReturn: false }) as AsyncIterable<string>
  for await (const piece of pieces) {
    onBytes?.()
    const lines = (rest + piece).split('\n')
    rest = lines.pop() ?? ''
    if (rest.length > maxCharacters) throw new Error(`a line has more than ${maxCharacters} characters`)
    for (const line of lines) yield JSON.parse(line)
  }
  return undefined
}

export function jsonLine(document: unknown): string {
  return `${JSON.stringify(document)}\n`
}

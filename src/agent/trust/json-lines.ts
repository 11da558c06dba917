/** One JSON document a line, over a connection. */
import type { Socket } from 'node:net'

/** The documents that come, until the other end has said all. Rejects for what is no JSON, or too long. */
export async function* jsonLines(socket: Socket, maxCharacters: number): AsyncGenerator<unknown, undefined> {
  let rest = ''
  // Whoever stops reading may still have something to say.
  const pieces = socket.setEncoding('utf8').iterator({ destroyOnReturn: false }) as AsyncIterable<string>
  for await (const piece of pieces) {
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

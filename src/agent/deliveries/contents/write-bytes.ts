/** Hands the pieces of a content to an HTTP client. */
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { BodyPlan } from '../../base/serving/byte-answer.ts'
import { discardRead } from '../../transfer/data-plane/buffers/discard.ts'

/** Writes bytes and waits while the client is behind. Returns false if it has left. Buffers from the data plane are reused afterwards. */
export async function writeBytes(response: ServerResponse, bytes: Uint8Array): Promise<boolean> {
  if (response.destroyed) return false
  if (bytes.length === 0 || response.write(bytes, () => discardRead(bytes))) return true
  await new Promise<void>((resolve) => {
    const go = (): void => {
      response.off('drain', go)
      response.off('close', go)
      resolve()
    }
    response.on('drain', go)
    response.on('close', go)
  })
  return !response.destroyed
}

/** Writes the head once the first bytes are there, then the body. Returns the time of the first byte. */
export async function writeBody(
  response: ServerResponse,
  read: (first: number, end: number) => AsyncIterable<Uint8Array>,
  plan: BodyPlan,
  headers: OutgoingHttpHeaders,
): Promise<number> {
  let firstAt: number | undefined
  const begin = (): void => {
    if (firstAt !== undefined) return
    firstAt = performance.now()
    response.writeHead(plan.status, { ...headers, ...plan.headers })
  }
  for (const { first, last, before } of plan.parts) {
    let isBegun = false
    for await (const piece of read(first, last + 1)) {
      begin()
      if (!isBegun && !(await writeBytes(response, before))) return firstAt!
      isBegun = true
      if (!(await writeBytes(response, piece))) return firstAt!
    }
  }
  begin()
  response.end(plan.after)
  return firstAt!
}

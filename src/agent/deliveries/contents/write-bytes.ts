/** Hands the pieces of a content to an HTTP client. */
import type { ServerResponse } from 'node:http'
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

/** Reads a node's name from its certificate. The agent uses this name unless its configuration sets one. */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Returns undefined if the data directory has no readable certificate. The agent reports the cause when it loads the certificate. */
export function certifiedName(dataDirectory: string): string | undefined {
  try {
    // `toLegacyObject()` has the name too, but calling it breaks `node:tls` if that is loaded later.
    return /^CN=([\w.-]+)$/m.exec(new X509Certificate(readFileSync(join(dataDirectory, 'trust', 'node.pem'))).subject)?.[1]
  } catch {
    return undefined
  }
}

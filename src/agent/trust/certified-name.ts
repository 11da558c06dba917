/** The name that the cluster knows a node by, from its certificate: what the agent is called, unless its configuration says so itself. */
import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Undefined where a data directory has no certificate that can be read; the agent, which needs it, says why. */
export function certifiedName(dataDirectory: string): string | undefined {
  try {
    // Its legacy object would tell as well, but in Node 20 that breaks `node:tls` for whoever loads it later.
    return /^CN=([\w.-]+)$/m.exec(new X509Certificate(readFileSync(join(dataDirectory, 'trust', 'node.pem'))).subject)?.[1]
  } catch {
    return undefined
  }
}

/** Makes calls between members as a thief would, who has the data directory of one. */
import type { TestContext } from 'node:test'
import { readMaterial } from '#src/agent/credentials/certificates/read-material.js'
import { LinkCalls } from '#src/agent/transfer/data-plane/links/link-calls.js'
import { LinksNode } from '#src/agent/transfer/data-plane/testing/links-node.js'
import type { Agent } from './cluster.ts'

/** Dials a member with another one's certificate. The function makes a call there. */
export async function thiefOf(
  t: TestContext,
  victim: Pick<Agent, 'name' | 'dataDirectory'>,
  at: Agent,
): Promise<(method: string, params: unknown) => Promise<unknown>> {
  const node = await LinksNode.open(t, victim.name, undefined, undefined, 'thief', await readMaterial(victim.dataDirectory))
  const calls = new LinkCalls(victim.name, async () => null)
  node.onCall = (...frame) => calls.receive(...frame)
  const link = await node.links.dial(at.swarm, at.name)
  return (method, params) => calls.call(link, method, params, t.signal)
}

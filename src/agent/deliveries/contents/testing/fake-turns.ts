/** Turns of the event loop, and promises that die with their node: see fake-cluster.ts. */
import type { FakeNode } from './fake-node.ts'

/** The next turn of the event loop. */
export function turn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve)
  })
}

/** The result of the promise, unless the node has crashed by then. In that case it stays pending until the test ends. */
export async function alive<T>(node: FakeNode, promise: Promise<T>): Promise<T> {
  try {
    return await promise
  } finally {
    if (!node.isAlive) await node.cluster.never()
  }
}

/**
 * The thread of gossip before it has anything to do: its modules are loaded while the rest of the agent starts. `GossipClient` tells it what it has to know.
 */
import { Worker } from 'node:worker_threads'

export function startGossipThread(): Worker {
  return new Worker(new URL('./gossip.worker.js', import.meta.url), {
    name: 'gossip',
    // What it holds is the table of members, which is old; what it makes anew is small and short-lived.
    resourceLimits: { maxYoungGenerationSizeMb: 2 },
  })
}

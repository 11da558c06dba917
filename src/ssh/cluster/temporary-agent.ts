/** Runs an agent inside this process, for the length of one command. It reads no configuration file, and no variable of Polycast. */
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import type { TemporaryParts } from '../../agent/agent-context.ts'
import { startAgent, type Agent } from '../../agent/agent.ts'
import type { PolycastError } from '../../agent/base/errors.ts'
import { LogTally } from '../../agent/base/monitoring/log-tally.ts'
import { createLogger } from '../../agent/base/monitoring/log.ts'
import { limitGarbage } from '../../agent/base/threads/garbage-limit.ts'
import { serveHere } from '../../agent/base/threads/serve-thread.ts'
import { GossipNode } from '../../agent/cluster/gossip/gossip-node.ts'
import type { GossipOwner, GossipWorkerOptions } from '../../agent/cluster/gossip/gossip-protocol.ts'
import { LogRing } from '../../agent/cluster/serf-rpc/log-tap.ts'
import { loadConfig } from '../../agent/operations/config/load.ts'
import type { RawValue } from '../../agent/operations/config/option-kinds.ts'

/** Nothing but deliveries runs. The quota is a share, which limits what is kept and refuses no transfer. */
const FLAGS = {
  ...{ 'gossip-port': '0', 'http-port': '0', 'gossip-key-file': '', mirror: '' },
  ...{ discovery: 'false', multicast: 'false', snapshot: 'false', 'rest-after': '0', quota: '2%' },
}

export interface TemporaryOptions {
  /** As for `polycast agent`. */
  readonly flags: Readonly<Record<string, RawValue>>
  readonly temporary: TemporaryParts
  readonly version: string
  readonly onFatal: (error: PolycastError) => void
}

/** The log of its last run is `agent.log` in the data directory. Errors: those of the configuration and of `startAgent`. */
export async function startTemporaryAgent({ flags, ...options }: TemporaryOptions): Promise<Agent> {
  const { config } = await loadConfig({ file: '', flags: { ...FLAGS, ...flags }, environment: {}, isSecuring: true })
  // A full disk must not fail the delivery for the sake of its log.
  const destination = createWriteStream(join(config.dataDirectory, 'agent.log')).on('error', () => undefined)
  const agent = await startAgent({
    ...{ ...options, config, isAddressGiven: true, logRing: new LogRing(), logTally: new LogTally() },
    // Gossip has no probes to answer in time here, so it needs no thread of its own.
    gossipThread: serveHere<GossipWorkerOptions, GossipOwner>(
      (settings, owner) => new GossipNode(settings, (events) => owner.tell('receive', events)),
    ),
    log: createLogger({ level: config.logLevel, format: 'text', destination }),
    support: () => Promise.resolve({ config: '', log: [] }),
    onLeave: () => undefined,
  })
  limitGarbage()
  return agent
}

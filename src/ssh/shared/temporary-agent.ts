/** Runs an agent inside this process, for the length of one command. It reads no configuration file, and no variable of Polycast. */
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { z } from 'zod'
import type { TemporaryParts } from '../../agent/agent-context.ts'
import { startAgent, type Agent } from '../../agent/agent.ts'
import type { PolycastError } from '../../system/errors.ts'
import { LogTally } from '../../agent/monitoring/log-tally.ts'
import { createLogger } from '../../agent/monitoring/log.ts'
import { limitGarbage } from '../../system/threads/garbage-limit.ts'
import { serveHere } from '../../system/threads/serve-thread.ts'
import { GossipNode } from '../../agent/cluster/gossip/gossip-node.ts'
import type { GossipOwner, GossipWorkerOptions } from '../../agent/cluster/gossip/gossip-protocol.ts'
import { LogRing } from '../../agent/cluster/serf-rpc/log-tap.ts'
import { loadConfig } from '../../agent/operations/config/load.ts'
import type { RawValue } from '../../agent/operations/config/option-kinds.ts'

/**
 * These flags turn off everything except deliveries. The quota is a percentage, because that form limits the data that is kept without
 * refusing any transfer.
 */
const FLAGS = {
  ...{ 'gossip-port': '0', 'http-port': '0', 'gossip-key-file': '', mirror: '' },
  ...{ discovery: 'false', multicast: 'false', snapshot: 'false', 'rest-after': '0', quota: '2%' },
}

/**
 * A command that delivers one file up to this size starts no thread for the data plane. The thread's start would take more CPU than
 * the bytes do, and they hold up the main thread only briefly.
 */
const MAX_SINGLE_THREADED_BYTES = 4 * 1024 * 1024

export interface TemporaryOptions {
  /** As for `polycast agent`. */
  readonly flags: Readonly<Record<string, RawValue>>
  readonly temporary: Omit<TemporaryParts, 'isSingleThreaded'>
  /** The size of the file that the command delivers; undefined if it does anything else. */
  readonly fileBytes: number | undefined
  readonly version: string
  readonly onFatal: (error: PolycastError) => void
}

/**
 * Starts the agent. It logs to `agent.log` in the data directory, replacing the log of the previous run.
 * Errors: those of the configuration and of `startAgent`.
 */
export async function startTemporaryAgent({ flags, temporary, fileBytes = Infinity, ...options }: TemporaryOptions): Promise<Agent> {
  // zod compiles a function for each schema at its first use, which pays off only over many more messages than one command has.
  z.config({ jitless: true })
  const { config } = await loadConfig({ file: '', flags: { ...FLAGS, ...flags }, environment: {}, isSecuring: true })
  // Errors in writing the log, such as a full disk, are ignored so that they do not fail the delivery.
  const destination = createWriteStream(join(config.dataDirectory, 'agent.log')).on('error', () => undefined)
  const agent = await startAgent({
    ...{ ...options, config, isAddressGiven: true, logRing: new LogRing(), logTally: new LogTally() },
    temporary: { ...temporary, isSingleThreaded: fileBytes <= MAX_SINGLE_THREADED_BYTES },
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

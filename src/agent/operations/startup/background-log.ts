import { join } from 'node:path'

/** The log of an agent that `polycast up` or `polycast restart` runs in the background. No other agent has this file. */
export function logFileIn(dataDirectory: string): string {
  return join(dataDirectory, 'agent.log')
}

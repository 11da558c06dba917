/** The things that the calls to a host's process share. */
import type { Duplex } from 'node:stream'

/** The first argument of a host's process. The command is not for users, so `--help` does not list it. */
export const HOST_COMMAND = 'ssh-host'

export interface HostContext {
  readonly version: string
  /** Carries a connection to the operator's machine. */
  readonly carry: (socket: Duplex) => void
  /** Registers a step to run when the process ends. The last one added runs first. The process is killed if a step takes too long. */
  readonly atEnd: (step: () => unknown, furtherMs?: number) => void
  /** Ends the process, and tells the operator why. */
  readonly crash: (error: Error) => void
}

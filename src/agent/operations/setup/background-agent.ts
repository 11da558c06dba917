/** Runs an agent without a service manager, apart from the terminal. It lasts until it is stopped or the machine boots. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'node:fs/promises'
import { explainError, fromErrno } from '../../../system/errno.ts'
import { asLines, fail } from '../../../system/errors.ts'
import { logFileIn, logSince } from '../startup/background-log.ts'
import type { AgentSettings } from './agent-settings.ts'
import { hiddenArguments } from '../../../core/lib/secrets/hidden-arguments.ts'
import { ownCommand } from './own-command.ts'

const MAX_SHOWN_CHARACTERS = 2000
/** A start reads the journal of the data directory, which takes long on a small machine with many contents. */
export const MAX_START_MS = 120_000

/**
 * Starts the agent, and returns the result of `untilReady`. If that rejects, the agent is stopped again.
 * Errors: agent-not-started, with the agent's last output; data-dir-unusable.
 */
export async function startInBackground<T>(
  { args, environment }: AgentSettings,
  dataDirectory: string,
  untilReady: (ended: AbortSignal) => Promise<T>,
): Promise<T> {
  const path = logFileIn(dataDirectory)
  const log = await open(path, 'a', 0o600).catch((error: unknown) => Promise.reject(fromErrno(error, { doing: 'data-dir', path })))
  const { size } = await log.stat()
  const [program, ...script] = ownCommand()
  const hidden = hiddenArguments(args)
  const agent = spawn(program, [...script, 'agent', ...hidden.args], {
    env: { ...process.env, ...environment, ...hidden.variables },
    detached: true,
    stdio: ['ignore', log.fd, log.fd],
  })
  const ended = new AbortController()
  const exit = once(agent, 'exit').then(([code, signal]) => `it has ended with ${String(signal ?? `the exit code ${code}`)}`, explainError)
  void exit.then(() => ended.abort())
  try {
    return await untilReady(ended.signal)
  } catch (error) {
    if (!ended.signal.aborted) {
      agent.kill()
      throw error
    }
    const words = (await logSince(path, size)).slice(-MAX_SHOWN_CHARACTERS)
    throw fail('agent-not-started', { reason: await exit, lines: asLines(words), log: path })
  } finally {
    agent.unref()
    await log.close()
  }
}

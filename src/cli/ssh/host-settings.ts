/** Turns the flags about ssh into the settings of `openHosts`. */
import { onAbort } from '../../system/waiting.ts'
import type { HostSettings } from '../../ssh/operator/open-hosts.ts'
import { givenProgram } from '../../ssh/operator/program/given-programs.ts'
import { bytesPerSecond, milliseconds } from '../arguments/duration.ts'
import type { Context } from '../client/context.ts'
import { version } from '../package-version.ts'
import { count, formatBytes, formatDuration, printable } from '../terminal/formatting.ts'
import { listedTargets } from './listed-hosts.ts'
import { passwordSettings } from './passwords.ts'
import type { SshFlags } from './ssh-flags.ts'

const CONNECT_TIMEOUT_MS = 20_000

/**
 * Builds the settings from the flags. A host fails if it is not ready when Ctrl-C is pressed or `--timeout` expires.
 * Errors: usage, path-not-found, path-not-readable.
 */
export async function hostSettings(
  context: Context,
  flags: SshFlags & { timeout?: string; rate?: string; verbose?: boolean },
): Promise<HostSettings> {
  const { fail } = await import('../../system/errors.ts')
  const { sshCommand = 'ssh' } = flags
  const hints: string[] = []
  const targets = await listedTargets(flags, (sentence) => hints.push(sentence))
  const showHints = (): void => hints.splice(0).forEach((sentence) => context.note(`polycast: ${printable(sentence)}\n`))
  if (flags.verbose === true) showHints()
  const timeoutMs = (await milliseconds('--timeout', flags.timeout)) || Infinity
  const over = new AbortController()
  onAbort(context.interrupted, () => over.abort(fail('cancelled', { reason: 'Ctrl-C' })))
  const { systemClock } = await import('../../system/time/clock.ts')
  const timeOut = (): void => over.abort(fail('ssh-timeout', { time: formatDuration(timeoutMs) }))
  if (timeoutMs < Infinity) onAbort(context.closed, systemClock.schedule(timeoutMs, timeOut))
  let [stages, isStarting, programBytes] = ['', false, 0]
  const drawStatus = (): void => {
    const program = isStarting && programBytes > 0 ? `; ${formatBytes(programBytes)} of the program sent from here` : ''
    context.live.draw(() => (context.isJson ? [] : [`${count(targets.length, 'host')}: ${stages}${program}`]))
  }
  return {
    targets,
    sshCommand,
    onFailedLogin: showHints,
    ...(await passwordSettings(context, flags, over.signal)),
    // By default a login gets at most half of `--timeout`, so that a dead host does not use up the time of the others.
    connectTimeoutMs: (await milliseconds('--ssh-timeout', flags.sshTimeout)) || Math.min(CONNECT_TIMEOUT_MS, timeoutMs / 2),
    version: version(),
    relayPort: flags.relayPort ?? 0,
    cacheFolder: flags.sshCache === undefined ? undefined : fromHome(flags.sshCache),
    programs: await Promise.all((flags.sshProgram ?? []).map((file) => givenProgram(file))),
    isCleaning: flags.sshClean === true,
    rateBytesPerSec: flags.rate === undefined ? 0 : await bytesPerSecond('--rate', flags.rate),
    signal: over.signal,
    note(sentence) {
      context.note(`polycast: ${printable(sentence)}\n`)
      // A note erases the status line. While hosts get the program, the next progress may be many seconds away.
      if (isStarting) drawStatus()
    },
    onProgress(counts) {
      stages = Object.entries(counts)
        .flatMap(([stage, hosts]) => (hosts === 0 ? [] : `${hosts} ${stage}`))
        .join(', ')
      isStarting = counts.starting > 0
      drawStatus()
    },
    onProgramSent(bytes) {
      programBytes += bytes
      drawStatus()
    },
  }
}

/** A host's path without a leading `~`. Relative paths begin in the home directory there. */
export function fromHome(path: string): string {
  return path.replace(/^~(?:\/+|$)/, './').replace(/^\.$/, './')
}

/** The context, the settings and the hooks that `send`, `undo` and `releases` have in common with `--ssh`. */
import { hash } from 'node:crypto'
import type { ClusterSettings } from '../../ssh/operator/cluster/temporary-cluster.ts'
import type { HostSettings } from '../../ssh/operator/open-hosts.ts'
import { milliseconds } from '../arguments/duration.ts'
import { Context, type CommonOptions } from '../client/context.ts'
import { asFailure, Failure, failure, INTERRUPTED } from '../client/failure.ts'
import type { SendOptions } from '../send/send.ts'
import { hostSettings } from './host-settings.ts'
import type { SshFlags } from './ssh-flags.ts'

export type Flags = SshFlags & CommonOptions & { readonly timeout?: string }

export interface CommandSettings extends HostSettings {
  readonly hookTimeoutMs: number
  /** The time that is left of `--timeout`; 0 for no limit. */
  readonly leftMs: () => number
}

export async function withOwnContext(flags: Flags, run: (context: Context) => Promise<number>): Promise<number> {
  const context = await Context.overSsh(flags)
  return run(context)
    .catch(async (error: unknown) => {
      if (context.interrupted.aborted) return INTERRUPTED
      const { body } = await asFailure(error)
      const { advice } = context.advised({ error: body }).error
      throw advice === body.advice ? error : new Failure({ ...body, advice })
    })
    .finally(() => context.close())
}

/** `--timeout` counts from this call. Errors: those of `hostSettings`. */
export async function commandSettings(context: Context, flags: Flags): Promise<CommandSettings> {
  const hookTimeoutMs = await milliseconds('--hook-timeout', flags.hookTimeout ?? '60s')
  if (hookTimeoutMs < 100) throw await failure('usage', { reason: '--hook-timeout must be at least 100ms.' })
  const timeoutMs = (await milliseconds('--timeout', flags.timeout)) ?? 0
  const settings = await hostSettings(context, flags)
  const endsAt = performance.now() + timeoutMs
  return { ...settings, hookTimeoutMs, leftMs: () => timeoutMs && Math.max(1, Math.round(endsAt - performance.now())) }
}

/** The flags of hooks, by their fields in an order. */
const HOOK_FLAGS = { before: 'before', once: 'once', check: 'check', hook: 'then' } as const

/** Hosts have no configuration, so the flags of hooks take commands. A hook's name is its flag and its hash. Errors: usage. */
export async function hooksOf(
  flags: Pick<SendOptions, 'before' | 'once' | 'check' | 'then'>,
): Promise<Pick<ClusterSettings, 'hooks'> & { names: Partial<Record<keyof typeof HOOK_FLAGS, string>> }> {
  // Double quotes make the operator's own shell replace the variable, and such a check would test the old file.
  if (flags.check?.includes('POLYCAST_PATH') === false)
    throw await failure('usage', { reason: `--check must name the new file, in single quotes: --check 'visudo -cf "$POLYCAST_PATH"'` })
  const [hooks, names]: [Record<string, string>, Record<string, string>] = [{}, {}]
  for (const [field, flag] of Object.entries(HOOK_FLAGS)) {
    const command = flags[flag]
    if (command === undefined) continue
    names[field] = `${flag}-${hash('sha256', command).slice(0, 8)}`
    hooks[names[field]] = command
  }
  return { hooks, names }
}

/** Programs that read JSON get the output of running hooks only if they ask for it. */
export function showsHookOutput({ hookOutput, json }: Pick<SendOptions, 'hookOutput' | 'json'>): boolean {
  return hookOutput ?? json !== true
}

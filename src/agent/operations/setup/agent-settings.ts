/** The arguments and variables that an agent is started with, and the configuration that they give once it is secured. */
import { Command } from 'commander'
import { addOptionFlags, readOptionFlags } from '../config/flags.ts'
import { loadConfig } from '../config/load.ts'
import type { RawValue } from '../config/option-kinds.ts'
import type { ResolvedConfig } from '../config/resolve.ts'

export interface AgentSettings {
  /** The words after `polycast agent`. */
  readonly args: readonly string[]
  readonly environment: Readonly<Record<string, string | undefined>>
}

/** Errors: those of `loadConfig`. The arguments must be ones that `readArguments` takes. */
export function configOf({ args, environment }: AgentSettings): Promise<ResolvedConfig> {
  return loadConfig({ ...readArguments(args)!, environment, isSecuring: true, mayRename: true })
}

/** Undefined if `polycast agent` would not take these words. */
export function readArguments(args: readonly string[]): { file?: string; flags: Record<string, RawValue> } | undefined {
  const command = new Command()
    .helpOption(false)
    .option('--config <file>')
    .exitOverride()
    .configureOutput({ writeErr: () => undefined })
  addOptionFlags(command)
  try {
    const { config: file } = command.parse(args, { from: 'user' }).opts<{ config?: string }>()
    return { flags: readOptionFlags(command), file }
  } catch {
    return undefined // The caller knows whose words they are, and says so.
  }
}

/** `polycast agent`: the flags of the agent's options, and the agent itself. */
import type { Command } from 'commander'
import { examples } from './arguments/shared-flags.ts'
import { tuneEngineSoon } from './v8-tuning.ts'

/** Adds flags and action. */
export async function addAgent(command: Command): Promise<void> {
  const { addOptionFlags, readOptionFlags } = await import('../agent/operations/config/flags.ts')
  command
    .addHelpText('before', examples('polycast agent --join 10.0.0.1 --tag role=web', 'polycast agent --config agent.yaml --print-config'))
    .optionsGroup('Configuration:')
    .option('--config <file>', 'configuration file, YAML (POLYCAST_CONFIG; for root /etc/polycast/agent.yaml)')
    .option('--print-config', 'print every option with its value and where that comes from, and exit')
    .action(async (options: { config?: string; printConfig?: boolean }) => {
      const { runAgent } = await import('../agent/agent-process.ts')
      const { version } = await import('./package-version.ts')
      const code = await runAgent({
        flags: readOptionFlags(command),
        version: version(),
        isPrintConfig: options.printConfig === true,
        configFile: options.config,
        onReady: tuneEngineSoon,
      })
      // A stopped node exits now. The kernel deals with connections that are still closing.
      if (options.printConfig !== true) process.exit(code)
    })
  addOptionFlags(command)
}

/** The commands about the cache of models and packages: names, flags, help. */
import type { Command } from 'commander'
import { withAgent } from '../arguments/actions.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { apiCommand, examples } from '../arguments/shared-flags.ts'

/** `polycast cache …`. */
export function addCache(program: Command): void {
  const cache = program.command('cache').description('download models and packages through the cluster')
  apiCommand(cache, 'env', "print the variables that point pip, uv, npm, apt and Hugging Face at the agent's cache")
    .addOption(allowFlag(['index-replaced']))
    .addHelpText(
      'before',
      examples(
        'eval "$(polycast cache env)"      set the variables in this shell',
        'sudo -E apt-get install clang     -E passes APT_CONFIG on',
      ),
    )
    .addHelpText(
      'after',
      "\nThe names in the agent's option `cache` choose the tools: `hf` Hugging Face, `pypi` pip and uv, `npm` npm." +
        '\nFor other upstreams with plain http it writes a file for apt into `~/.cache/polycast`, and sets `APT_CONFIG` to it.',
    )
    .action(withAgent(async () => (await import('./cache-env.ts')).cacheEnv))
}

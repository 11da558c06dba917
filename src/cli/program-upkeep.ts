/** The commands that look after one machine's agent: names, flags, help. */
import { Option } from 'commander'
import type { Command } from 'commander'
import { collect, common } from './command.ts'
import type { Exit } from './command.ts'

/** `support`, `backup`, `restore`. */
export function addUpkeep(program: Command, exit: Exit): void {
  const summary = "collect logs, versions, the doctor's report and the configuration in one archive, without secrets; - is standard output"
  dataFlags(common(program.command('support [file]').description(summary)))
    .option('--log <file>', 'also take the end of this log; - is standard input; may be repeated', collect)
    .option('--unit <name>', "the agent's unit in systemd (polycast)")
    .option('--timeout <time>', 'leave out the parts that take longer (20s)')
    .action(async (file: string | undefined, options: object) => {
      const { support } = await import('./support-command.ts')
      exit(await support(file, options))
    })
  const contents = new Option('--contents <which>', 'essential means the pinned and named ones, and the history of topics')
  dataFlags(program.command('backup <file>').description("save this machine's data directory, with its secrets; - is standard output"))
    .addOption(contents.choices(['essential', 'all', 'none']).default('essential'))
    .option('--overwrite', 'replace a file that is there, once the new one is whole')
    .option('--json', 'JSON: one document')
    .action(async (file: string, options: object) => {
      const { backup } = await import('./backup-commands.ts')
      exit(await backup(file, options))
    })
  dataFlags(program.command('restore <file>').description('fill an empty data directory from a backup; - is standard input'))
    .option('--check', 'only read the backup to its end, and write nothing')
    .option('--ask <host>', 'for a seed of a secured cluster: a running member that knows the later revocations; may be repeated', collect)
    .addOption(new Option('--alone', 'for such a seed: no member is left to ask').conflicts('ask'))
    .option('--json', 'JSON: one document')
    .action(async (file: string, options: object) => {
      const { restore } = await import('./backup-commands.ts')
      exit(await restore(file, options))
    })
}

function dataFlags(command: Command): Command {
  return command
    .option('--data <dir>', 'the data directory of the agent')
    .option('--config <file>', 'configuration file of the agent (POLYCAST_CONFIG)')
}

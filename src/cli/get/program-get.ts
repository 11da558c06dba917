/** The flags and help of `polycast get`. */
import type { Command } from 'commander'
import { collect, examples, verbose, apiCommand, priorityFlag } from '../arguments/shared-flags.ts'
import { addS3Flags, FRESH_HELP, HEADER_HELP, KEY_HELP, NO_STALE_HELP, STALE_HELP } from '../arguments/program-source.ts'
import { allowFlag } from '../arguments/allow-flag.ts'
import { withAgent } from '../arguments/actions.ts'

export function addGet(program: Command): void {
  const command = verbose(apiCommand(program, 'get <source>', 'fetch a URL, a content id or name:NAME through the cluster'))
    .addHelpText('before', examples('polycast get https://example.com/app.tar -o app.tar', 'polycast get name:app:latest -o - | tar x'))
    .optionsGroup('The output:')
    .option('-o, --output <file>', 'write it to this path, as your user; - is standard output; by default it stays in the store')
    .option('--overwrite', 'also write into an existing directory; files are replaced anyway')
    .option('--no-overwrite', 'replace nothing')
    .option(
      '--mode <bits>',
      'permission bits of the written files, such as 0644; by default those from a source with credentials have 0600',
    )
    .option('--digest <digest>', 'check the bytes: sha256:… or blake3:…')
    .optionsGroup('The source:')
    .addOption(priorityFlag())
    .option('--fresh', FRESH_HELP)
    .option('--header <header>', HEADER_HELP, collect)
    .option('--source-key <key>', KEY_HELP)
    .option('--stale-if-error', STALE_HELP)
    .option('--no-stale-if-error', NO_STALE_HELP)
    .addOption(allowFlag(['source-empty', 'source-incomplete', 'link-dangles', 'access-lost', 'more-readable', 'disk-not-mounted']))
    .option('--include <pattern>', 'for hf://OWNER/NAME: take only files that match, as with hf download; may be repeated', collect)
    .option('--exclude <pattern>', 'for hf://OWNER/NAME: leave out files that match; may be repeated', collect)
    .action(withAgent(async () => (await import('./get.ts')).get, 'handle'))
  addS3Flags(command)
}

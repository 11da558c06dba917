/** The flags and help of `content`, `name` and `catalog`. */
import type { Command } from 'commander'
import { apiCommand } from '../arguments/shared-flags.ts'
import { withAgent } from '../arguments/actions.ts'

const IF_HELP = 'only if the name currently points to this content'

/** `content`. */
export function addContent(program: Command): void {
  const content = program.command('content').description('manage the contents that this machine stores')
  apiCommand(content, 'ls', 'list the contents').action(withAgent(async () => (await import('./content-commands.ts')).listContents))
  apiCommand(content, 'show <id>', 'show one content, by id or name').action(
    withAgent(async () => (await import('./content-commands.ts')).showContent),
  )
  apiCommand(content, 'pin <id...>', 'keep contents from being evicted')
    .option('--copies <n>', 'pin them on this many seeds, instead of here; also accepts name:NAME')
    .action(withAgent(async () => (await import('./content-commands.ts')).pin))
  apiCommand(content, 'unpin <id...>', 'let contents be evicted again')
    .option('--copies', 'unpin them on all seeds, undoing pin --copies')
    .action(withAgent(async () => (await import('./content-commands.ts')).unpin))
  apiCommand(content, 'rm <id...>', 'remove contents from this machine')
    .option('--force', 'also remove pinned contents')
    .action(withAgent(async () => (await import('./content-commands.ts')).removeContents))
  apiCommand(content, 'gc', 'remove all contents that are neither pinned nor in use').action(
    withAgent(async () => (await import('./content-commands.ts')).collectGarbage),
  )
  apiCommand(content, 'verify [id...]', 'check the bytes on the disk; all contents by default').action(
    withAgent(async () => (await import('./content-commands.ts')).verifyContents),
  )
}

/** `name`. */
export function addNames(program: Command): void {
  const names = program.command('name').description('manage names such as app:latest, which point to contents')
  apiCommand(names, 'set <name> <content>', 'point a name to a content id, a content of this machine, or name:OTHER')
    .option('--if <content>', `${IF_HELP}; none: only if it does not exist`)
    .action(withAgent(async () => (await import('./name-commands.ts')).setName))
  apiCommand(names, 'show <name>', 'show the content that a name points to').action(
    withAgent(async () => (await import('./name-commands.ts')).showName),
  )
  apiCommand(names, 'ls', 'list the names').action(withAgent(async () => (await import('./name-commands.ts')).listNames))
  apiCommand(names, 'rm <name>', 'remove a name; its content stays')
    .option('--if <content>', IF_HELP)
    .action(withAgent(async () => (await import('./name-commands.ts')).removeName))
}

/** `catalog`. */
export function addCatalog(program: Command): void {
  const catalog = program.command('catalog').description('export and import names, sources and delivery history')
  apiCommand(catalog, 'export <file>', 'write the catalog to a file that only you can read; - is standard output')
    .option('--overwrite', 'replace an existing file')
    .action(withAgent(async () => (await import('./catalog-commands.ts')).exportCatalog))
  apiCommand(catalog, 'import <file>', 'merge an exported file into the cluster; newer records stay; - is standard input').action(
    withAgent(async () => (await import('./catalog-commands.ts')).importCatalog),
  )
}

/** The commands of the cluster's catalog: names, flags, help. */
import type { Command } from 'commander'
import { common } from './command.ts'
import type { Exit } from './command.ts'

const IF_HELP = 'only if the name stands for this content now; exact only with etcd'

/** `name`. */
export function addNames(program: Command, exit: Exit): void {
  const names = program.command('name').description('names such as app:latest, which stand for a content: get and send take name:NAME')
  common(names.command('set <name> <content>').description('set or move one: to a content id, a content of this node, or name:OTHER'))
    .option('--if <content>', `${IF_HELP}; none: only if it does not exist`)
    .action(async (name: string, content: string, options: object) => {
      const { setName } = await import('./name-commands.ts')
      exit(await setName(name, content, options))
    })
  common(names.command('show <name>').description('show the content that one stands for')).action(async (name: string, options: object) => {
    const { showName } = await import('./name-commands.ts')
    exit(await showName(name, options))
  })
  common(names.command('ls').description('list them')).action(async (options: object) => {
    const { listNames } = await import('./name-commands.ts')
    exit(await listNames(options))
  })
  common(names.command('rm <name>').description('remove one; its content stays'))
    .option('--if <content>', IF_HELP)
    .action(async (name: string, options: object) => {
      const { removeName } = await import('./name-commands.ts')
      exit(await removeName(name, options))
    })
}

/** `catalog`. */
export function addCatalog(program: Command, exit: Exit): void {
  const catalog = program.command('catalog').description("the cluster's names, sources and ended deliveries, as a file")
  common(catalog.command('export <file>').description('write them to a file that only you can read; - is standard output'))
    .option('--overwrite', 'replace a file that is there')
    .action(async (file: string, options: object) => {
      const { exportCatalog } = await import('./catalog-commands.ts')
      exit(await exportCatalog(file, options))
    })
  common(
    catalog.command('import <file>').description('merge such a file into the cluster; newer records stay; - is standard input'),
  ).action(async (file: string, options: object) => {
    const { importCatalog } = await import('./catalog-commands.ts')
    exit(await importCatalog(file, options))
  })
}

/** `polycast image setup`: makes container engines ask the agent's mirror first. `--undo` reverts that. */
import type { SetupReport } from '../../engines/setup.ts'
import { wordedForEngines } from './engine-failure.ts'
import { printable } from '../terminal/formatting.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'

interface SetupOptions {
  readonly runtime?: string
  readonly config?: string
  readonly root: string
  readonly mirror?: string
  readonly registry?: string[]
  readonly user?: string[]
  readonly dryRun?: boolean
  readonly undo?: boolean
  readonly json?: boolean
}

/** Runs the command and returns its exit code. */
export async function imageSetup(options: SetupOptions): Promise<number> {
  const { absolutePath } = await import('../arguments/exact-paths.ts')
  const { chooseMirror, firstOpenPortOf, warningAbout } = await import('../../engines/mirror-address.ts')
  const report = await wordedForEngines(async () => {
    const [{ setUp }, { Machine }] = await Promise.all([import('../../engines/setup.ts'), import('../../engines/machine.ts')])
    const { usersToServe } = await import('../../engines/served-users.ts')
    const machine = Machine.here(await absolutePath(options.root, '--root'))
    const firstOpenPort = await firstOpenPortOf(machine)
    return setUp(machine, {
      runtime: options.runtime ?? 'auto',
      config: options.config === undefined ? undefined : await absolutePath(options.config, '--config'),
      mirror: options.mirror,
      chooseMirror: (given, earlier) => chooseMirror(given, earlier, firstOpenPort),
      users: await usersToServe(machine, options.user ?? [], process.env['SUDO_UID']),
      registries: options.registry ?? [],
      isDryRun: options.dryRun === true,
      isUndo: options.undo === true,
    })
  })
  process.stdout.write(options.json === true ? `${JSON.stringify(report)}\n` : textOf(report, options))
  for (const address of new Set(options.undo === true ? [] : report.engines.map(({ mirror }) => mirror))) {
    const warning = await warningAbout(address)
    if (warning !== undefined) process.stderr.write(`polycast: ${printable(warning)}\n`)
  }
  return 0
}

function textOf({ engines, files, left, isDryRun, record }: SetupReport, { undo: isUndo = false, root }: SetupOptions): string {
  const lines = files.flatMap(({ diff }) => diff.trimEnd().split('\n'))
  if (lines.length > 0) lines.push('')
  for (const { title, config, notes } of engines) {
    if (notes.length > 0) lines.push(`${title} (${config}):`, ...notes.map((note) => `  ${note}`))
  }
  for (const path of left) lines.push(`${path}: the entry was edited after setup, so the file is left unchanged; remove the entry by hand`)
  const names = engines.map(({ title }) => title).join(', ')
  const address = [...new Set(engines.map(({ mirror }) => mirror))].join(', ')
  const isPartial = engines.some(({ leftOut }) => Object.keys(leftOut).length > 0)
  const byDigestOnly = [...new Set(engines.flatMap((engine) => engine.byDigestOnly))]
  const exceptions = [
    ...(isPartial ? ['the registries that are not set up'] : []),
    ...(byDigestOnly.length > 0 ? [`pulls by tag from ${byDigestOnly.join(', ')}`] : []),
  ]
  const except = exceptions.length > 0 ? `, except for ${exceptions.join(' and ')} (see above)` : ''
  const state = isUndo ? `the settings of ${names} are as before setup` : `pulls of ${names} ask the mirror at ${address} first${except}`
  if (files.length === 0) lines.push(names === '' ? 'Nothing was set up here.' : `Nothing to change: ${state}.`)
  else if (isDryRun) lines.push(`Nothing was written. Without --dry-run: ${state}.`)
  else lines.push(`Written: ${state}.`)
  if (files.length > 0 && root !== '/') lines.push(`These paths are below ${root}.`)
  const undo = `polycast image setup --undo${root === '/' ? '' : ` --root ${shellWord(root)}`}`
  if (files.length > 0 && !isDryRun && !isUndo) lines.push(`To revert: ${undo} (its record is in ${record})`)
  for (const { title, action } of engines) {
    if (action !== undefined) lines.push(`What to do${isDryRun ? ' then' : ''}: ${action.command}`, `  ${title}: ${action.reason}`)
  }
  return lines.map((line) => `${printable(line.replaceAll('\t', '  '))}\n`).join('')
}

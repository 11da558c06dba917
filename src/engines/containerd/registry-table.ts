/** Edits the table for registries in containerd's own configuration. */
import { MARK, ALL } from '../hosts-files.ts'
import type { Draft } from '../draft.ts'
import { unreadable } from '../setup-failure.ts'
import { fromTheEnd, type Edit } from '../edit.ts'
import type { Mirror } from '../image-names.ts'
import { quoted, Toml, type Entry } from '../toml.ts'
import { newFile, tableName, type Layer, type Settings } from './settings.ts'

/** Sets `config_path`, the directory of the hosts files, in the file that decides it. Creates the file if there is none. */
export async function setConfigPath(
  draft: Draft,
  main: string,
  { place }: Pick<Settings, 'place'>,
  program: readonly number[] | undefined,
  directory: string,
): Promise<void> {
  if (place === undefined) {
    const { version, table } = newFile(program)
    const text = (await draft.text(main)) ?? ''
    const lines = `${MARK}\nversion = ${version}\n\n[${tableName(table)}]\n  config_path = ${quoted(directory)}\n`
    await draft.change(main, [{ at: text.length, removed: '', added: lines }])
    return
  }
  await draft.change(place.path, [configPathEdit(place, directory)])
  const after = new Toml(place.path, (await draft.text(place.path)) ?? '')
  if (after.at(...place.table, 'config_path') !== directory) throw unfit(place, `config_path = ${quoted(directory)}`)
}

function configPathEdit({ toml, table }: Layer, directory: string): Edit {
  const value = quoted(directory)
  const entry = toml.entry(...table, 'config_path')
  if (entry !== undefined) return replaceValue(toml, entry, value)
  const written = toml.table(...table)
  const line = `config_path = ${value}`
  if (written === undefined) return toml.append(`${MARK}\n[${tableName(table)}]\n  ${line}\n`)
  const indent = `${/^[ \t]*/.exec(toml.text.slice(written.start))?.[0] ?? ''}  `
  const isLast = !toml.text.slice(0, written.bodyStart).endsWith('\n')
  return { at: written.bodyStart, removed: '', added: `${isLast ? '\n' : ''}${indent}${MARK}\n${indent}${line}\n` }
}

/** Replaces the value of an entry, and notes the old value in a comment beside it. */
function replaceValue(toml: Toml, entry: Entry, value: string): Edit {
  const former = toml.text.slice(...entry.node.range)
  const isAlone = toml.lines(entry).text.trim() === toml.text.slice(entry.start, entry.end)
  if (!isAlone || former.includes('\n')) return { at: entry.node.range[0], removed: former, added: value }
  const before = toml.text.slice(entry.start, entry.node.range[0])
  return { at: entry.start, removed: before + former, added: `${before}${value} # by "polycast image setup", in place of ${former}` }
}

/** Puts the mirror first among a registry's endpoints, the setting of containerd 1.4. While endpoints are set, hosts files are ignored. */
export async function addEndpoints(
  draft: Draft,
  { place, endpoints }: Settings,
  { mirror, registries }: { mirror: Mirror; registries: readonly string[] },
): Promise<void> {
  if (place === undefined) return
  const { toml, table, path } = place
  const hosts = new Set(registries.includes(ALL) ? [ALL, ...Object.keys(endpoints), ...registries] : registries)
  const edits: Edit[] = []
  const tables: string[] = []
  for (const host of hosts) {
    const known = endpoints[host]
    if (known?.includes(mirror.url) === true || known?.includes(`${mirror.url}/`) === true) continue
    const entry = toml.entry(...table, 'mirrors', host, 'endpoint')
    if (entry?.node.type === 'TOMLArray') {
      const [first] = entry.node.elements
      edits.push(
        first === undefined
          ? { at: entry.node.range[0] + 1, removed: '', added: quoted(mirror.url) }
          : { at: first.range[0], removed: '', added: `${quoted(mirror.url)}, ` },
      )
      continue
    }
    // A host with its own table does not inherit the endpoints of `*`, so they are repeated.
    const all = [mirror.url, ...(endpoints[ALL] ?? [])]
    tables.push(`${MARK}\n[${tableName([...table, 'mirrors', host])}]\n  endpoint = ${JSON.stringify(all)}\n`)
  }
  if (tables.length > 0) edits.push(toml.append(tables.join('\n')))
  if (edits.length === 0) return
  await draft.change(path, fromTheEnd(edits))
  const after = new Toml(path, (await draft.text(path)) ?? '')
  for (const host of hosts) {
    const now = after.at(...table, 'mirrors', host, 'endpoint')
    if (!Array.isArray(now) || !now.map(String).some((url) => url.replace(/\/$/, '') === mirror.url)) {
      throw unfit(place, `endpoint = [${quoted(mirror.url)}, …] for ${host}`)
    }
  }
}

function unfit({ path, table }: Layer, line: string): Error {
  return unreadable(path, `its table ${tableName(table)} is written in a form that cannot be added to; put this into it yourself: ${line}`)
}

/**
 * The registries that podman and CRI-O know, from `registries.conf` and `registries.conf.d/*.conf` (containers-registries.conf(5)).
 *
 * For each prefix the last file counts, and within it the first table. That table hides the whole table of an earlier file, so a registry
 * that has a table gets its mirror in there. If several prefixes fit an image, the longest counts.
 */
import { isRecord } from '../../core/lib/unknown-values.ts'
import type { Draft } from '../draft.ts'
import { Toml, type Table } from '../toml.ts'

/** `[[registry]]` with its mirrors. */
export interface Registry {
  /** The beginning of the image names: `docker.io`, `docker.io/library`, `*.example.com`. */
  readonly prefix: string
  /** The registry that has these images; empty for a prefix with `*`. */
  readonly location: string
  readonly isBlocked: boolean
  readonly isByDigestOnly: boolean
  readonly mirrors: readonly string[]
  readonly path: string
  readonly toml: Toml
  readonly table: Table
  /** The number of the table in its file. */
  readonly at: number
}

/** The places of the registry files. */
export interface ConfigPlaces {
  readonly main: string
  /** Directories with further files. */
  readonly folders: readonly string[]
  /** Since podman 6 the files of all directories are sorted by name together. Of two files with one name, the first directory's counts. */
  readonly isMerged: boolean
}

/** Files in the order in which they are read. */
export async function configFiles(draft: Draft, { main, folders, isMerged }: ConfigPlaces): Promise<string[]> {
  const files: { name: string; path: string }[] = []
  for (const folder of folders) {
    const names = (await draft.list(folder)).filter((name) => name.endsWith('.conf'))
    const added = isMerged ? names.filter((name) => files.every((file) => file.name !== name)) : names
    files.push(...added.map((name) => ({ name, path: `${folder}/${name}` })))
  }
  if (isMerged) files.sort((a, b) => (a.name < b.name ? -1 : 1))
  return [main, ...files.map(({ path }) => path)]
}

/** The tables that count, and the registries that are searched for short names. */
export async function readRegistries(draft: Draft, files: readonly string[]): Promise<{ registries: Registry[]; searched: string[] }> {
  const byPrefix = new Map<string, Registry>()
  let searched: string[] = []
  for (const path of files) {
    const text = await draft.text(path)
    if (text === undefined) continue
    const toml = new Toml(path, text)
    const own = new Map<string, Registry>()
    const list = toml.at('registry')
    for (const [at, value] of (Array.isArray(list) ? list : []).entries()) {
      const table = toml.table('registry', at)
      if (!isRecord(value) || table === undefined) continue
      const registry = registryOf(value, { path, toml, table, at })
      if (!own.has(registry.prefix)) own.set(registry.prefix, registry)
    }
    for (const [prefix, registry] of own) byPrefix.set(prefix, registry)
    const search = toml.at('unqualified-search-registries')
    if (Array.isArray(search)) searched = search.map(String)
  }
  return { registries: [...byPrefix.values()], searched }
}

/** The table that counts for an image, by its name with the registry but without a tag. */
export function registryFor(registries: readonly Registry[], name: string): Registry | undefined {
  return registries.filter(({ prefix }) => fits(name, prefix)).toSorted((a, b) => b.prefix.length - a.prefix.length)[0]
}

function fits(name: string, prefix: string): boolean {
  if (!prefix.startsWith('*.')) return name === prefix || name.startsWith(`${prefix}/`)
  const host = name.split('/')[0]?.replace(/:\d+$/, '') ?? ''
  return host.endsWith(prefix.slice(1))
}

function registryOf(value: Readonly<Record<string, unknown>>, place: Pick<Registry, 'path' | 'toml' | 'table' | 'at'>): Registry {
  const text = (key: string, from = value): string => (typeof from[key] === 'string' ? from[key].replace(/\/+$/, '') : '')
  const location = text('location')
  const mirrors = Array.isArray(value['mirror']) ? value['mirror'].filter((one) => isRecord(one)) : []
  return {
    ...place,
    prefix: text('prefix') === '' ? location : text('prefix'),
    location,
    isBlocked: value['blocked'] === true,
    isByDigestOnly: value['mirror-by-digest-only'] === true,
    mirrors: mirrors.map((one) => text('location', one)),
  }
}

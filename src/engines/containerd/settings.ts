/**
 * Reads the registry settings from containerd's configuration, by the same rules as containerd.
 *
 *  - The table has another name in each version of the file. A newer containerd moves the settings of older files to the new table (its
 *    configMigration). From 2.3 on it also does so for a file of version 3, and then the old table wins.
 *  - Files of `imports` come after the main one. containerd 1 takes the whole table of a plugin from the last file that has it.
 *    containerd 2 takes each key from the last file that has it (its mergeConfig).
 *  - `config_path` may be a list of directories, joined by colons. The CRI plugin splits the list when it pulls itself. Since 2.1 it
 *    leaves pulls to the transfer service, unless a setting prevents that (CheckLocalImagePullConfigs). The transfer service takes the
 *    list for the name of one directory, and so finds no file. In 2.2 such a list is the default.
 */
import { dirname, isAbsolute, join } from 'node:path'
import { asRecord, asStrings, isRecord } from '../../core/lib/unknown-values.ts'
import type { Draft } from '../draft.ts'
import { isAtLeast } from '../machine.ts'
import type { Toml } from '../toml.ts'
import { endpointsOf } from '../endpoint-upstreams.ts'
import type { Distribution } from './distributions.ts'

const OLD_PLUGIN = 'io.containerd.grpc.v1.cri'
const NEW_PLUGIN = 'io.containerd.cri.v1.images'
const PLUGINS = ['cri', OLD_PLUGIN, NEW_PLUGIN]
const MAX_FILES = 100

/** One file of the configuration. */
export interface Layer {
  readonly path: string
  readonly toml: Toml
  readonly version: number
  /** The key of the table from which containerd reads this file's registry settings. */
  readonly table: readonly string[]
}

export interface Settings {
  /** The main file, then its imports. Empty if there is no file. */
  readonly layers: readonly Layer[]
  /** The file that has `config_path`, or should get it. Undefined if there is no file. */
  readonly place: Layer | undefined
  /** The value as it is written; empty if it is not set. */
  readonly configPath: string
  /** The directories in which containerd really looks for hosts files. May be empty. */
  readonly roots: readonly string[]
  /** The endpoints by host, in the style of containerd 1.4. They count only if `config_path` is empty. */
  readonly endpoints: Readonly<Record<string, readonly string[]>>
  /** TLS and logins by host, and the headers for all hosts. */
  readonly configs: Readonly<Record<string, unknown>>
  readonly headers: Readonly<Record<string, unknown>>
  /** Whether there are old-style TLS settings, which are not allowed beside a `config_path`. */
  readonly hasOldTls: boolean
  readonly isCriOff: boolean
  /** A `config_path` in a table that this containerd does not read. */
  readonly misplaced: { readonly path: string; readonly table: string } | undefined
}

/** Reads the configuration. `program` is the version of containerd, if it is known. */
export async function readSettings(draft: Draft, distribution: Distribution, program: readonly number[] | undefined): Promise<Settings> {
  const { config, dropIns, variables = {} } = distribution
  const layers = await readLayers(draft, dropIns === undefined ? [config] : await expand(draft, dropIns, '*.toml'), program)
  const isNew = isSecond(program, layers)
  const isMerged = isNew || dropIns !== undefined
  const registries = layers.map((layer) => ({ layer, value: layer.toml.at(...layer.table) }))
  // containerd 1 does not merge keys: the last file with the plugin's table replaces all of it.
  const last = layers.findLast(({ toml, table }) => toml.at(...table.slice(0, -1)) !== undefined)
  const counting = isMerged ? registries : registries.filter(({ layer }) => layer === last)
  const withPath = counting.findLast(({ value }) => asRecord(value)['config_path'] !== undefined)
  const written = isRecord(withPath?.value) ? String(withPath.value['config_path']) : ''
  const configPath = written.replaceAll(/\$\{(\w+)\}/g, (whole, name: string) => variables[name] ?? whole)
  const merged = Object.assign({}, ...counting.map(({ value }) => asRecord(value))) as Record<string, unknown>
  const lookedIn =
    configPath === '' && isNew && isAtLeast(program ?? [2], 2, 2) ? '/etc/containerd/certs.d:/etc/docker/certs.d' : configPath
  const list = lookedIn.split(':').filter((path) => path !== '')
  const isSplit = list.length < 2 || !isNew || !isAtLeast(program ?? [2, 1], 2, 1) || pullsItself(layers, merged)
  return {
    layers,
    place:
      withPath?.layer ??
      (isMerged ? counting.findLast(({ value }) => value !== undefined)?.layer : last) ??
      (dropIns === undefined ? layers[0] : undefined),
    configPath,
    roots: isSplit ? list : [],
    endpoints: endpointsOf(merged['mirrors']),
    configs: { ...loginsOf(merged['auths']), ...asRecord(merged['configs']) },
    headers: asRecord(merged['headers']),
    hasOldTls: !isNew && Object.values(asRecord(merged['configs'])).some((one) => asRecord(one)['tls'] !== undefined),
    isCriOff: layers.some(({ toml }) => asStrings(toml.at('disabled_plugins')).some((name) => PLUGINS.includes(name))),
    misplaced: findMisplaced(layers),
  }
}

/** The snapshotter that the last of these files gives the CRI plugin; undefined if none names one. */
export function snapshotterIn(files: readonly Toml[]): string | undefined {
  const keys = [['cri', 'containerd'], [OLD_PLUGIN, 'containerd'], [NEW_PLUGIN]]
  const values = files.flatMap((toml) => keys.map((key) => toml.at('plugins', ...key, 'snapshotter')))
  // Only plain names count, because the template of MicroK8s has a variable in this setting.
  return values.findLast((value): value is string => typeof value === 'string' && /^[\w.-]+$/.test(value))
}

/** The version of a new configuration file for this containerd, and the name of its table for registries. */
export function newFile(program: readonly number[] | undefined): { version: number; table: readonly string[] } {
  // containerd 1 and 2 both understand version 2.
  const version = program !== undefined && isAtLeast(program, 2) ? 3 : 2
  return { version, table: ['plugins', version === 3 ? NEW_PLUGIN : OLD_PLUGIN, 'registry'] }
}

/** A table as it is written: `plugins."io.containerd.cri.v1.images".registry`. */
export function tableName(key: readonly string[]): string {
  return key.map((name) => (/^[\w-]+$/.test(name) ? name : JSON.stringify(name))).join('.')
}

/** The table `auths` is an older place for logins, with URLs as its keys. */
function loginsOf(auths: unknown): Record<string, unknown> {
  return Object.fromEntries(Object.entries(asRecord(auths)).map(([url, auth]) => [URL.parse(url)?.host || url, { auth }]))
}

async function readLayers(draft: Draft, first: readonly string[], program: readonly number[] | undefined): Promise<Layer[]> {
  const layers: Layer[] = []
  const waiting = [...first]
  const seen = new Set<string>()
  for (let path = waiting.shift(); path !== undefined && layers.length < MAX_FILES; path = waiting.shift()) {
    if (seen.has(path)) continue
    seen.add(path)
    if ((await draft.text(path)) === undefined) continue
    const toml = await draft.toml(path)
    const version = Number(toml.at('version') ?? 1)
    layers.push({ path, toml, version, table: tableOf(toml, version, program) })
    for (const one of asStrings(toml.at('imports'))) waiting.push(...(await expand(draft, dirname(path), one)))
  }
  return layers
}

async function expand(draft: Draft, folder: string, typed: string): Promise<string[]> {
  const path = isAbsolute(typed) ? typed : join(folder, typed)
  if (!path.includes('*')) return [path]
  const pattern = path
    .replaceAll(/[\\^$.+()[\]{}|]/g, String.raw`\$&`)
    .replaceAll('*', '[^/]*')
    .replaceAll('?', '[^/]')
  const names = await draft.list(dirname(path))
  return names.map((name) => `${dirname(path)}/${name}`).filter((file) => new RegExp(`^${pattern}$`).test(file))
}

function tableOf(toml: Toml, version: number, program: readonly number[] | undefined): string[] {
  const table = (plugin: string): string[] => ['plugins', plugin, 'registry']
  if (program !== undefined && !isAtLeast(program, 2)) return table(version < 2 ? 'cri' : OLD_PLUGIN)
  // containerd 2 drops the old tables of a version 1 file when it migrates the file.
  if (version < 2) return table(program === undefined ? 'cri' : NEW_PLUGIN)
  const [hasOld, hasNew] = [OLD_PLUGIN, NEW_PLUGIN].map((plugin) => toml.at(...table(plugin)) !== undefined)
  if (version === 2) return table(hasOld !== true && hasNew === true && isAtLeast(program ?? [1], 2) ? NEW_PLUGIN : OLD_PLUGIN)
  return table(hasOld === true && version === 3 && isAtLeast(program ?? [2], 2, 3) ? OLD_PLUGIN : NEW_PLUGIN)
}

function isSecond(program: readonly number[] | undefined, layers: readonly Layer[]): boolean {
  return program === undefined ? layers.some(({ version }) => version >= 3) : isAtLeast(program, 2)
}

function findMisplaced(layers: readonly Layer[]): Settings['misplaced'] {
  for (const { path, toml, table } of layers) {
    for (const plugin of PLUGINS) {
      const other = ['plugins', plugin, 'registry']
      const value = plugin === table[1] ? undefined : toml.at(...other, 'config_path')
      if (typeof value === 'string' && value !== '') return { path, table: tableName(other) }
    }
  }
  return undefined
}

/** Whether a setting makes the CRI plugin pull by itself instead of through the transfer service. */
function pullsItself(layers: readonly Layer[], registry: Readonly<Record<string, unknown>>): boolean {
  if (['mirrors', 'configs', 'auths'].some((key) => Object.keys(asRecord(registry[key])).length > 0)) return true
  const says = (key: string): unknown => {
    for (const { toml, table } of layers.toReversed()) {
      const plugin = table.slice(0, -1)
      const value = toml.at(...plugin, key) ?? toml.at(...plugin, 'containerd', key)
      if (value !== undefined) return value
    }
    return undefined
  }
  return (
    says('use_local_image_pull') === true ||
    says('discard_unpacked_layers') === true ||
    says('image_pull_with_sync_fs') === true ||
    says('disable_snapshot_annotations') === false ||
    (says('max_concurrent_downloads') ?? 3) !== 3
  )
}

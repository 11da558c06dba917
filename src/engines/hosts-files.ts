/**
 * Hosts files, `DIRECTORY/HOST/hosts.toml`. They tell containerd, and docker with containerd's image store, where to ask for images.
 *
 * For a registry, the first existing directory counts: `HOST_PORT_`, `HOST:PORT`, then `_default`, in each of containerd's directories in
 * turn (its core/remotes/docker/config and hosts.md). So an entry in `_default` does not reach a registry with its own directory, which
 * needs its own entry. The files are read at each pull. The registry itself is asked after all hosts of its file.
 */
import { ENGINE_HEADER } from '../core/lib/mirror/registry-settings.ts'
import type { Draft } from './draft.ts'
import { apply, type Edit } from './edit.ts'
import type { Wish } from './engine.ts'
import { certificatesIn, isPlain, type Upstreams } from './handover/upstreams.ts'
import { bareUrl, hostTables, upstreamsIn, type Common } from './hosts-upstreams.ts'
import { ALL, isLocalHost, LOCAL_REASON } from './image-names.ts'
import { quoted, Toml } from './toml.ts'

const DEFAULT_NAME = '_default'

/** The comment above each entry, for people who read the file. */
export const MARK = '# Put here by "polycast image setup"; "polycast image setup --undo" takes it out.'

/** Settings of a registry from another file. A new hosts file repeats them, because it would hide them. */
export interface Further {
  /** Lines for the registry itself, such as `server = "…"`. */
  readonly top: readonly string[]
  /** Mirrors that are asked after ours, and whether each is insecure. */
  readonly mirrors: readonly { readonly url: string; readonly isInsecure: boolean }[]
}

/** The traits of an engine that reads hosts files. */
export interface HostsReader extends Common {
  readonly roots: readonly string[]
  readonly further?: ReadonlyMap<string, Further>
  /** The engine ignores a file without a table `host`, as containerd 1 did until 2025. */
  readonly needsHostTable?: boolean
}

/** The directory that counts for a registry; undefined if there is none. */
export async function directoryOf(draft: Draft, roots: readonly string[], host: string): Promise<string | undefined> {
  const underscored = host.replace(/:(\d+)$/, '_$1_')
  for (const root of roots) {
    for (const name of new Set([underscored, host, DEFAULT_NAME])) {
      if (await draft.isDirectory(`${root}/${name}`)) return `${root}/${name}`
    }
  }
  return undefined
}

/** The mirrors that are asked before a registry, and the file that names them. */
export async function mirrorsFor(draft: Draft, roots: readonly string[], host: string): Promise<{ mirrors: string[]; file: string }> {
  const directory = await directoryOf(draft, roots, host)
  const file = `${directory ?? `${roots[0] ?? ''}/${host}`}/hosts.toml`
  return { mirrors: directory === undefined ? [] : mirrorsIn(await draft.toml(file)), file }
}

/** Puts the mirror first for some registries, or for all. Returns notes for the operator. */
export async function planHosts(draft: Draft, reader: HostsReader, wish: Wish): Promise<string[]> {
  const { roots, further } = reader
  const isAll = wish.registries.includes(ALL)
  const notes: string[] = []
  const known = isAll ? (await hostsWithDirectories(draft, roots)).filter((host) => !isLocalHost(host)) : []
  const shared = await directoryOf(draft, roots, DEFAULT_NAME)
  const isSharedPlain = shared === undefined || isPlain(await ownUpstreams(draft, shared, ALL, wish))
  for (const host of new Set([...(further?.keys() ?? []), ...wish.registries, ...known].filter((one) => one !== ALL))) {
    const found = await directoryOf(draft, roots, host)
    if (isLocalHost(host)) wish.handover.leaveOut(host, LOCAL_REASON)
    else if (found !== undefined && !found.endsWith(`/${DEFAULT_NAME}`)) notes.push(...(await addEntry(draft, found, host, reader, wish)))
    else if (isAll && (further?.has(host) !== true || !isSharedPlain)) continue
    else if (isSharedPlain) notes.push(...(await addEntry(draft, `${roots[0] ?? ''}/${host}`, host, reader, wish)))
    else wish.handover.leaveOut(host, `${shared}/hosts.toml has settings for it: that file gets the entry without --registry`)
  }
  // A new `_default` goes into the last of the roots, where it cannot hide a registry's directory in another root.
  if (isAll) notes.push(...(await addEntry(draft, shared ?? `${roots.at(-1) ?? ''}/${DEFAULT_NAME}`, ALL, reader, wish)))
  return notes
}

/** A hosts file below `root` that sends a registry's pulls elsewhere; undefined if there is none. */
export async function redirectingFile(draft: Draft, root: string, wish: Wish): Promise<string | undefined> {
  for (const name of await draft.list(root)) {
    if (!(await draft.isDirectory(`${root}/${name}`))) continue
    const upstreams = await ownUpstreams(draft, `${root}/${name}`, name.replace(/_(\d+)_$/, ':$1'), wish)
    if (typeof upstreams === 'string' || upstreams.length === 0 || upstreams.some(({ url }) => url !== undefined))
      return `${root}/${name}/hosts.toml`
  }
  return undefined
}

async function ownUpstreams(draft: Draft, directory: string, registry: string, { mirror }: Wish): Promise<Upstreams> {
  const file = `${directory}/hosts.toml`
  return upstreamsIn(draft, { directory, toml: await draft.toml(file) }, registry, mirror, {})
}

/** The registries that have a directory of their own. */
export async function hostsWithDirectories(draft: Draft, roots: readonly string[]): Promise<string[]> {
  const hosts: string[] = []
  for (const root of roots) {
    for (const name of await draft.list(root)) {
      if (name === DEFAULT_NAME || name.startsWith('.') || !(await draft.isDirectory(`${root}/${name}`))) continue
      const host = name.replace(/_(\d+)_$/, ':$1')
      if ((await directoryOf(draft, roots, host)) === `${root}/${name}`) hosts.push(host)
    }
  }
  return hosts
}

async function addEntry(draft: Draft, directory: string, registry: string, reader: HostsReader, wish: Wish): Promise<string[]> {
  const { mirror, handover } = wish
  const file = `${directory}/hosts.toml`
  const toml = await draft.toml(file)
  const mirrors = mirrorsIn(toml)
  const further = mirrors.length > 0 ? undefined : reader.further?.get(registry)
  const isNew = toml.text.trim() === ''
  const reason = isNew ? undefined : await hiddenSettings(draft, directory, toml, registry, reader, wish)
  const top = isNew ? [...(await certificateLines(draft, directory)), ...(further?.top ?? [])] : []
  const others = (further?.mirrors ?? []).filter(({ url }) => url !== mirror.url)
  const tls = others.length > 0 ? await certificateLines(draft, directory) : []
  const later = others.map(({ url, isInsecure }) => `\n${hostEntry(url, isInsecure ? [...tls, 'skip_verify = true'] : tls)}`)
  const editWith = (lines: readonly string[]): Edit => {
    // A remote mirror gets a short dial timeout, because a host that drops packets would cost 30 s per request. A local mirror needs none,
    // since the connection is refused at once when the agent is stopped.
    const entry = `${MARK}\n${hostEntry(mirror.url, mirror.isLocal ? lines : ['dial_timeout = "500ms"', ...lines])}${later.join('')}`
    const [first] = hostTables(toml)
    if (isNew) return { at: 0, removed: toml.text, added: top.length === 0 ? entry : `${top.join('\n')}\n\n${entry}` }
    return first === undefined ? toml.append(entry) : toml.before(first, entry)
  }
  const isThere = mirrors.includes(mirror.url)
  const after = isThere ? toml : new Toml(file, apply(toml.text, [editWith([])]))
  const upstreams = reason ?? (await upstreamsIn(draft, { directory, toml: after }, registry, mirror, reader))
  if (!(await handover.offer(registry, upstreams, [file]))) return []
  if (isThere) {
    await draft.share(file)
    return mirrors[0] === mirror.url ? [] : [`${file} names ${mirror.url} after other mirrors, and stays so: they are asked first`]
  }
  // The header tells the agent which engine is asking, so that it refuses the request if it lacks that engine's settings. Without the
  // header, the agent assumes that the request comes from containerd.
  const isNamed = handover.obstacle === undefined && (handover.engine !== 'containerd' || !isPlain(upstreams))
  await draft.change(file, [editWith(isNamed ? [`header = { ${quoted(ENGINE_HEADER)} = ${quoted(handover.engine)} }`] : [])])
  return top.length === 0
    ? []
    : [`${file} repeats the settings of this registry from elsewhere, because it overrides them: ${top.join('; ')}`]
}

/** The reason why a first table `host` would change the meaning of an existing file; undefined if it would not. */
async function hiddenSettings(
  draft: Draft,
  directory: string,
  toml: Toml,
  registry: string,
  reader: HostsReader,
  wish: Wish,
): Promise<string | undefined> {
  const file = `${directory}/hosts.toml`
  if (hostTables(toml).length > 0) return undefined
  if (reader.further?.has(registry) === true)
    return `a mirror in ${file} would turn off the engine's other settings for it: move those into that file`
  if (reader.needsHostTable !== true || toml.at('host') !== undefined) return undefined
  // The entry of an earlier setup has put the file in force already.
  if ((await draft.machine.read(file))?.includes(MARK) === true) return undefined
  const isHarmless =
    isPlain(await ownUpstreams(draft, directory, registry, wish)) && (await certificateLines(draft, directory)).length === 0
  return isHarmless
    ? undefined
    : `this containerd ignores ${file}, which has no table [host], and a mirror would put it in force. ` +
        'If that is meant, add a line [host] and run this again'
}

function hostEntry(url: string, lines: readonly string[]): string {
  return `[host.${quoted(url)}]\n${['capabilities = ["pull", "resolve"]', ...lines].map((line) => `  ${line}\n`).join('')}`
}

/** Certificates in a directory count only while it has no hosts.toml, so a new file has to name them. */
async function certificateLines(draft: Draft, directory: string): Promise<string[]> {
  const { ca, client } = await certificatesIn(draft, directory)
  const named = (path: string): string => path.slice(directory.length + 1)
  const pairs = client?.map(({ cert, key }) => (key === undefined ? named(cert) : [named(cert), named(key)]))
  return [
    ...(ca === undefined ? [] : [`ca = ${JSON.stringify(ca.map(named))}`]),
    ...(pairs === undefined ? [] : [`client = ${JSON.stringify(pairs)}`]),
  ]
}

function mirrorsIn(toml: Toml): string[] {
  return [...new Set(hostTables(toml).map(({ key }) => bareUrl(String(key[1]))))]
}

/** The calls by which a host's process looks after its cache of the program, and serves it to other hosts. */
import { createReadStream } from 'node:fs'
import { lstat, readdir, readlink, rm, rmdir, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { pipeline } from 'node:stream'
import type { HostContext } from '../shared/host-context.ts'
import { openPort, PORT_ROUTES, type PortPlace } from './peer-port.ts'
import { isPrivate, machineName } from '../shared/private-folder.ts'
import { PART_KINDS, PART_NAME, SAVED_OPTIONS, VERSION_NAME } from '../shared/cache-layout.ts'
import { SendingPace } from '../shared/sending-pace.ts'

/** How many versions are kept for each combination of processor and C library. */
const MAX_VERSIONS = 2
const RENEW_MS = 60_000
/** A file that nobody has touched for this long belongs to no running command. */
const ABANDONED_MS = 10 * RENEW_MS

interface Use {
  /** The folder of the running version. The host's own Polycast has none. */
  readonly folder: string | undefined
  /** The roots to remove at the end, with the state beside them. */
  readonly cleaned: readonly string[]
}

interface Serving {
  readonly root: string
  readonly port: number
  readonly rateBytesPerSec: number
}

/**
 * The first call to a host's process. It restores the login's NODE_OPTIONS for hooks, and marks this version as in use so that other
 * commands do not remove it. When the process ends, the cache is pruned.
 */
export async function useProgram(host: HostContext, { folder, cleaned }: Use): Promise<void> {
  if (SAVED_OPTIONS in process.env) process.env['NODE_OPTIONS'] = process.env[SAVED_OPTIONS]
  delete process.env[SAVED_OPTIONS]
  if (cleaned.length > 0)
    host.atEnd(async () => {
      const compiled = join(tmpdir(), `polycast-code-${process.geteuid?.()}`)
      if (await isPrivate(compiled)) await remove(compiled)
      const { removeState } = await import('../shared/state-folder.ts')
      for (const root of cleaned) await Promise.all([pruneCache(root, 0), removeState(dirname(root))])
    })
  if (folder === undefined) return
  const mark = join(dirname(folder), `use.${basename(folder)}.${process.pid}.${machineName()}`)
  // Failures to write the mark are ignored, because the program can still run from a full or read-only cache.
  const renew = (): Promise<unknown> => Promise.allSettled([writeFile(mark, ''), utimes(folder, new Date(), new Date())])
  const [marked, timer] = [renew(), setInterval(() => void renew(), RENEW_MS)]
  host.atEnd(async () => {
    clearInterval(timer)
    await marked
    await remove(mark)
    await pruneCache(dirname(folder), MAX_VERSIONS)
  })
  await marked
}

/** Offers the parts of a root at the port for other hosts. */
export async function serveProgram(host: HostContext, { root, port, rateBytesPerSec }: Serving): Promise<PortPlace> {
  const pace = new SendingPace(rateBytesPerSec)
  for (const name of (await readdir(root)).filter((one) => PART_NAME.test(one)))
    // A failure ends the connection, and the other host takes another source.
    PORT_ROUTES.set(name, (response) => pipeline(pace.pieces(createReadStream(join(root, name))), response, () => undefined))
  return openPort(host, { port })
}

/**
 * Removes all versions and their parts, except those in use and the `kept` most recently used ones. If `kept` is 0 and nothing is left, the
 * root is removed too.
 */
export async function pruneCache(root: string, kept: number): Promise<void> {
  if (!(await isPrivate(root))) return
  // Other hosts may prune the same root, so any entry can vanish.
  const names = await readdir(root).catch(() => [])
  const ageOf = async (name: string): Promise<number> => Date.now() - ((await lstat(join(root, name)).catch(() => undefined))?.mtimeMs ?? 0)
  const entries = await Promise.all(names.map(async (name) => ({ name, ageMs: await ageOf(name) })))
  const recent = entries.filter(({ ageMs }) => ageMs < ABANDONED_MS).map(({ name }) => name)
  const staying = new Set(recent.filter((name) => name.startsWith('partial.')))
  const isFilling = staying.size > 0
  for (const mark of recent.filter(isLiveMark)) staying.add(mark).add(mark.split('.')[1]!)
  const systems: string[] = []
  const linked = new Set<string>()
  for (const { name } of entries.toSorted((a, b) => a.ageMs - b.ageMs)) {
    const [, system] = VERSION_NAME.exec(name) ?? []
    if (system === undefined) continue
    if (systems.filter((one) => one === system).length < kept) staying.add(name)
    systems.push(system)
    for (const kind of PART_KINDS) {
      const part = basename(await readlink(join(root, name, kind)).catch(() => ''))
      ;(staying.has(name) ? staying : linked).add(part).add(`${part}.gz`)
    }
  }
  // A command that is still filling the cache has written parts that no version links to yet. Those parts must stay.
  for (const name of names)
    if (PART_NAME.test(name) && (isFilling || (kept > 0 && recent.includes(name) && !linked.has(name)))) staying.add(name)
  for (const name of names) if (!staying.has(name)) await remove(join(root, name))
  // This fails, as it should, if anything is left in the root.
  if (kept === 0) await rmdir(root).catch(() => undefined)
}

function isLiveMark(name: string): boolean {
  const [, pid, machine] = /^use\.[^.]+\.(\d+)\.(.*)$/.exec(name) ?? []
  try {
    return pid !== undefined && (machine !== machineName() || process.kill(Number(pid), 0))
  } catch {
    return false // This user has no such process.
  }
}

/**
 * Removes a path, and ignores failures. On NFS, the files of a running program cannot be removed until it has ended, so the next command
 * removes what is left.
 */
function remove(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true }).catch(() => undefined)
}

/**
 * The permanent copy of Polycast on a host: below /usr/local for root, and below ~/.local for other users.
 *
 * Each build has a folder in libexec/polycast. The script bin/polycast starts one of them, so a single rename upgrades the host.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, lstatSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { buildId } from '../../shared/installed-app.ts'
import { copyRunningProgram } from '../running-program.ts'
import { notSetUp } from '../../shared/not-set-up.ts'
import { mustRun, runOnHost } from './run-on-host.ts'
import { isOlder } from '../../../agent/deliveries/upgrades/versions.ts'

export const IS_ROOT: boolean = process.getuid?.() === 0
const PREFIX = IS_ROOT ? '/usr/local' : join(homedir(), '.local')
export const LAUNCHER: string = join(PREFIX, 'bin/polycast')
export const PROGRAMS: string = join(PREFIX, 'libexec/polycast')
/** A shell expression whose value tells apart the hosts that share a home directory. */
export const HOST_KEY = `$({ uname -n; cat /etc/machine-id 2>/dev/null; } | cksum | tr -dc 0-9)`

const MARK = '# Written by polycast up --ssh: '
/** A `polycast` file larger than this is taken to be the executable, not a launcher script. */
const MAX_SCRIPT_BYTES = 1_000_000

export interface InstalledProgram {
  readonly path: string
  /** Undefined if the program is missing or does not run. */
  readonly version: string | undefined
  /** The name of its folder, if this command has installed it. */
  readonly build?: string
  /** The other installer, such as dpkg, that owns the program. A program with an owner is never changed. */
  readonly owner?: string
}

/** The `polycast` that this user's commands run, or the place for one. `groups` are those of the login. Errors: host-not-set-up. */
export async function findProgram(groups: readonly number[]): Promise<InstalledProgram> {
  const folders = [...(process.env['PATH'] ?? '').split(':').filter((one) => one.startsWith('/')), '/usr/bin']
  const isFile = (file: string): boolean => existsSync(file) && statSync(file).isFile()
  const path = [LAUNCHER, ...folders.map((folder) => join(folder, 'polycast'))].find(isFile)
  if (path === undefined) return { path: LAUNCHER, version: undefined }
  if (IS_ROOT) requireClosed([path], groups)
  if (process.env['UNSAFE_PROGRAMS']?.includes(' node') === true && realpathSync(path).includes('/node_modules/'))
    throw notSetUp(`other users than root can change the Node that runs ${path}`, 'Let only root write there')
  const version = await versionOf([path])
  const isScript = lstatSync(path).size < MAX_SCRIPT_BYTES
  const isOwnPlace = path === LAUNCHER && lstatSync(path).isFile()
  const build = isOwnPlace && isScript ? readFileSync(path, 'utf8').split(MARK)[1]?.split('\n')[0] : undefined
  if (build !== undefined) return { path, version, build }
  if ((await runOnHost(['dpkg', '-S', path])).complaint === undefined) return { path, version, owner: 'dpkg' }
  if ((await runOnHost(['rpm', '-qf', path])).complaint === undefined) return { path, version, owner: 'rpm' }
  if (realpathSync(path).includes('/node_modules/')) return { path, version, owner: 'npm' }
  return { path, version, owner: isOwnPlace && !isScript ? undefined : 'another installer' }
}

/** Whether the running program, which has the version `own`, should replace the installed one. */
export function isOutdated({ version, build, owner }: InstalledProgram, own: string): boolean {
  if (owner !== undefined || version === undefined) return false
  return version === own ? build !== undefined && build !== folderName(own) : isOlder(version, own)
}

/** Installs the running program. The build before it stays, since agents may still run it. Errors: host-not-set-up, those of the disk. */
export async function installProgram(version: string, former: InstalledProgram): Promise<InstalledProgram> {
  const build = folderName(version)
  for (const folder of [PROGRAMS, dirname(LAUNCHER)]) await mkdir(folder, { recursive: true })
  const [draft, script] = [await mkdtemp(join(PROGRAMS, 'draft-')), `${LAUNCHER}.${randomUUID()}`]
  try {
    const [copy, folder] = [join(draft, build), join(PROGRAMS, build)]
    const command = (await copyInto(copy)).map((word) => word.replace(copy, () => folder))
    await rename(copy, folder).catch(async () => {
      // The folder exists. Either another host with this home has just made it, or it is damaged.
      if ((await versionOf(command)) === version) return
      await rename(folder, join(draft, 'damaged'))
      await rename(copy, folder)
    })
    await writeFile(script, launcherText(build, command), { mode: 0o755, flush: true })
    await mustRun(script, '--version')
    await rename(script, LAUNCHER)
  } finally {
    for (const path of [draft, script]) await rm(path, { recursive: true, force: true })
  }
  if (former.build !== undefined && former.build !== build)
    for (const name of await readdir(PROGRAMS))
      if (/^\d/.test(name) && name !== build && name !== former.build) await rm(join(PROGRAMS, name), { recursive: true, force: true })
  return { path: LAUNCHER, version, build }
}

/**
 * Returns the path or the nearest of its parents that a user other than root can change. Group write permission counts only for `groups`,
 * or for all groups by default.
 */
function openPartOf(path: string, groups?: readonly number[]): string | undefined {
  if (!existsSync(path)) return openPartOf(dirname(path), groups)
  const [{ uid, gid, mode }, real] = [statSync(path), realpathSync(path)]
  if (uid !== 0 || (mode & (gid !== 0 && groups?.includes(gid) !== false ? 0o022 : 0o002)) !== 0) return path
  return path === '/' ? undefined : (openPartOf(dirname(path), groups) ?? (real === path ? undefined : openPartOf(real, groups)))
}

/** Errors: host-not-set-up. */
export function requireClosed(paths: readonly string[], groups: readonly number[]): void {
  const open = paths.map((path) => openPartOf(path, groups)).find((part) => part !== undefined)
  if (open !== undefined) throw notSetUp(`other users than root can change ${open}, and so the program`, 'Let only root write there')
}

async function copyInto(folder: string): Promise<string[]> {
  // Node is copied too, unless it is installed system-wide. A Node in a home directory may disappear, the service cannot read it, and its
  // owner could replace it.
  const isSystemNode = /^\/(?:usr|opt)\//.test(process.execPath) && openPartOf(process.execPath) === undefined
  const { command } = await copyRunningProgram(folder, !isSystemNode)
  // Node's copyFile keeps the file's owner, so the copy has to be given to root. Meanwhile, no other user can enter the draft folder.
  if (IS_ROOT) await mustRun('chown', '-hR', '0:0', folder)
  return [...command]
}

function launcherText(build: string, command: readonly string[]): string {
  const ownData = [
    '# Hosts that share this home have a data directory each.',
    `own=\${XDG_STATE_HOME:-$HOME/.local/state}/polycast-${HOST_KEY}`,
    '[ ! -d "$own" ] || export POLYCAST_DATA="${POLYCAST_DATA:-$own}"',
  ]
  return ['#!/bin/sh', MARK + build, ...(IS_ROOT ? [] : ownData), `exec ${command.map(shellWord).join(' ')} "$@"`, ''].join('\n')
}

function folderName(version: string): string {
  return `${version}-${buildId()}`
}

async function versionOf(command: readonly string[]): Promise<string | undefined> {
  return /^\d+\.\d+\.\S+$/.exec((await runOnHost([...command, '--version'])).output)?.[0]
}

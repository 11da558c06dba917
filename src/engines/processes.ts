/** The processes of a machine, from its `/proc`. That also lists the processes of all its containers, which are left out here. */
import { readFile, readdir, readlink } from 'node:fs/promises'
import { basename } from 'node:path'

/** A process of the machine. */
export interface Process {
  readonly pid: number
  /** The name of its program, without the directory. */
  readonly program: string
  readonly args: readonly string[]
  /** The program of the process that started it; empty if that is not known. */
  readonly parent: string
  /** The start time, in milliseconds since 1970. It is rounded up to the kernel's next tick. */
  readonly startedAt: number
  /** Its environment; empty if this user may not read it. */
  readonly variables: Readonly<Record<string, string>>
}

/** Ticks of /proc/PID/stat per second: the same on every Linux that Node runs on. */
const TICKS_PER_SEC = 100

/** The processes of the machine whose file system is at `root`, the oldest first. */
export async function readProcesses(root: string): Promise<readonly Process[]> {
  const folder = `${root === '/' ? '' : root}/proc`
  // Use the uptime, because the boot time in /proc/stat has only whole seconds.
  const uptimeSec = Number((await textOf(`${folder}/uptime`)).split(' ')[0])
  // The clock is read second. Otherwise a slow read would date every start too early, before the files that were written just before it.
  const bootedAt = Date.now() - uptimeSec * 1000
  const names = (await readdir(folder).catch(() => [])).filter((name) => /^\d+$/.test(name))
  const home = await placeOf(`${folder}/${root === '/' ? 'self' : 1}`)
  const found: Process[] = []
  for (const name of names) {
    const args = await argsOf(`${folder}/${name}`)
    if (args.length === 0 || isContained(await placeOf(`${folder}/${name}`), home)) continue
    const state = await textOf(`${folder}/${name}/stat`)
    // The program's name, in parentheses, may contain blanks, so fields are counted from its end. The parent is field 4, the start time 22.
    const fields = state.slice(state.lastIndexOf(')') + 2).split(' ')
    const environment = (await textOf(`${folder}/${name}/environ`)).split('\0')
    found.push({
      pid: Number(name),
      program: basename(args[0] ?? ''),
      args,
      parent: basename((await argsOf(`${folder}/${fields[1] ?? 0}`))[0] ?? ''),
      startedAt: bootedAt + ((Number(fields[19] ?? 0) + 1) / TICKS_PER_SEC) * 1000,
      variables: variablesIn(environment),
    })
  }
  return found.toSorted((a, b) => a.startedAt - b.startedAt)
}

/** The variables among words, `NAME=VALUE`. The last value of a name counts. */
export function variablesIn(words: readonly string[]): Record<string, string> {
  return Object.fromEntries(words.filter((word) => /^\w+=/.test(word)).map((word) => word.split(/=(.*)/s, 2))) as Record<string, string>
}

/** The namespaces and the control group of a process. A part that cannot be read is empty. */
interface Place {
  /** The number of PID namespaces that it is in, counted from that of `/proc`. */
  readonly depth: number
  readonly mounts: string
  readonly group: string
}

async function placeOf(folder: string): Promise<Place> {
  const pids = /^NSpid:\s*(.*)$/m.exec(await textOf(`${folder}/status`))?.[1] ?? ''
  const mounts = await readlink(`${folder}/ns/mnt`).catch(() => '') // the process has ended, or is another user's
  return { depth: pids.trim().split(/\s+/).length, mounts, group: await textOf(`${folder}/cgroup`) }
}

/**
 * Whether a process runs in a container, which shows in a PID or mount namespace of its own. For a service, a mount namespace alone does
 * not count, because systemd and snap give one to some services as well.
 */
function isContained({ depth, mounts, group }: Place, home: Place): boolean {
  if (depth > home.depth) return true
  const isService = group !== home.group && /\.service$/m.test(group)
  return mounts !== '' && home.mounts !== '' && mounts !== home.mounts && !isService
}

async function argsOf(folder: string): Promise<string[]> {
  const line = (await textOf(`${folder}/cmdline`)).replace(/[\0 ]+$/, '')
  // k3s and RKE2 write "PROGRAM server" over their arguments, to hide secrets among them.
  return line === '' ? [] : line.split(line.includes('\0') ? '\0' : ' ')
}

/** Reads a file of /proc, or returns '' if that fails. The process may have ended meanwhile, or belong to another user. */
function textOf(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '')
}

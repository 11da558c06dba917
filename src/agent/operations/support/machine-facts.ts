/** Facts of this machine and of a data directory that explain common faults. No file with a secret is opened. */
import { X509Certificate } from 'node:crypto'
import { lstat, readdir, readFile, statfs } from 'node:fs/promises'
import * as os from 'node:os'
import { join } from 'node:path'
import { explainError } from '../../../system/errno.ts'
import { pemsOf } from '../../credentials/certificates/read-material.ts'
import { findHolder } from '../../transfer/store/lock.ts'

const KERNEL_SETTINGS = ['net/core/rmem_max', 'net/core/wmem_max', 'net/ipv4/tcp_congestion_control', 'net/ipv4/igmp_max_memberships']
const MAX_ENTRIES = 100

/** The system, its load and its networks. */
export async function systemFacts(): Promise<object> {
  const settings = await Promise.all(KERNEL_SETTINGS.map(async (name) => [name, (await readIfThere(`/proc/sys/${name}`)).trim()]))
  return {
    time: new Date().toISOString(),
    host: os.hostname(),
    system: /^PRETTY_NAME="?([^"\n]*)/m.exec(await readIfThere('/etc/os-release'))?.[1] ?? os.type(),
    kernel: os.release(),
    processor: os.arch(),
    cores: os.availableParallelism(),
    load: os.loadavg(),
    memoryBytes: os.totalmem(),
    freeMemoryBytes: os.freemem(),
    uptimeSec: Math.round(os.uptime()),
    interfaces: Object.fromEntries(Object.entries(os.networkInterfaces()).map(([name, all = []]) => [name, all.map(({ cidr }) => cidr)])),
    kernelSettings: Object.fromEntries(settings) as object,
  }
}

/** The entries of a data directory, its disk, the dates of its certificate, and the state of the process that has its lock. */
export async function directoryFacts(directory: string): Promise<object> {
  const describe = async (name: string): Promise<object> => {
    const { mode, uid, size, mtime } = await lstat(join(directory, name))
    return { name, mode: mode.toString(8), uid, bytes: size, changed: mtime }
  }
  const names = ['.', ...(await readdir(directory)).toSorted().slice(0, MAX_ENTRIES)]
  const { bsize, blocks, bavail, ffree } = await statfs(directory)
  const [pem] = pemsOf(await readIfThere(join(directory, 'trust', 'node.pem')))
  const pid = findHolder(directory)
  return {
    directory,
    disk: { bytes: bsize * blocks, freeBytes: bsize * bavail, freeInodes: ffree },
    entries: await Promise.all(names.map((name) => describe(name).catch((error: unknown) => ({ name, reason: explainError(error) })))),
    certificate: pem === undefined ? undefined : certificateFacts(pem),
    process: pid === undefined ? 'no process that this command can see has the lock' : await processFacts(pid),
  }
}

function certificateFacts(pem: string): object | string {
  try {
    const { subject, validFrom, validTo } = new X509Certificate(pem)
    return { subject, validFrom, validTo }
  } catch {
    return 'it is damaged'
  }
}

async function processFacts(pid: number): Promise<object> {
  const status = (await readIfThere(`/proc/${pid}/status`)).match(/^(?:State|VmRSS|VmHWM|VmSwap|Threads):.*/gm) ?? []
  const limits = (await readIfThere(`/proc/${pid}/limits`)).match(/^Max open files.*/gm) ?? []
  // The descriptors of another user's process cannot be listed.
  const openFiles = (await readdir(`/proc/${pid}/fd`).catch(() => undefined))?.length
  return { pid, status: [...status, ...limits].map((line) => line.trim().replace(/\s+/g, ' ')), openFiles }
}

/** Empty where the system has no such file, or this user may not read it. */
function readIfThere(path: string): Promise<string> {
  return readFile(path, 'utf8').catch(() => '')
}

/** The cores and the memory that this process may use. The limits of its control groups count (cgroups(7)). */
import { readFileSync } from 'node:fs'
import os from 'node:os'
import { dirname } from 'node:path'

const MEMORY_VALID_MS = 1000
/** An agent needs `FIXED_BYTES` of memory besides its buffers. With `AMPLE_BYTES` or more, the buffers have their full size. */
const FIXED_BYTES = 128 * 2 ** 20
const AMPLE_BYTES = 512 * 2 ** 20
const MIN_BUFFER_SHARE = 1 / 8
let memory: { readonly bytes: number; readonly readAt: number } | undefined

/** The memory that this process may use, in bytes: the machine's, or `groupMemoryBytes` if that is less. */
export function memoryBytes(): number {
  const now = performance.now()
  // The limit is cached briefly: it may change while a container runs, but reading it costs several system calls.
  if (memory === undefined || now - memory.readAt > MEMORY_VALID_MS)
    memory = { bytes: Math.min(os.totalmem(), groupMemoryBytes()), readAt: now }
  return memory.bytes
}

/**
 * The least hard limit of the process's control group and of all groups above it; Infinity if there is none. Soft limits do not count,
 * because the kernel ends no process for them.
 */
export function groupMemoryBytes(read: (file: string) => string = readSystemFile): number {
  const limits = groupFolders('memory', read('/proc/self/cgroup')).flatMap((folder) => {
    const first = read(`${folder}/memory.limit_in_bytes`)
    if (first === '') return [read(`${folder}/memory.max`)]
    // cgroup v1 also reports the limit of ancestor groups that a container cannot see.
    return [first, /^hierarchical_memory_limit (\d+)$/m.exec(read(`${folder}/memory.stat`))?.[1]]
  })
  return Math.min(...limits.map((limit) => Number(limit) || Infinity))
}

/** The part of the process's memory limit that is left for lists and buffers. */
export function spareMemoryBytes(limitBytes: number = memoryBytes()): number {
  return Math.max(limitBytes - FIXED_BYTES, MIN_BUFFER_SHARE * limitBytes)
}

/** The limit of a buffer, a cache or a pool: `bytes` if there is ample memory, and a sixth of that under a limit of 192 MiB. */
export function affordable(bytes: number, limitBytes: number = memoryBytes()): number {
  return Math.ceil(bytes * Math.min(1, Math.max(MIN_BUFFER_SHARE, (limitBytes - FIXED_BYTES) / (AMPLE_BYTES - FIXED_BYTES))))
}

/** The most files that this process may have open. Without /proc it is the limit that every system allows. */
export function openFilesLimit(): number {
  const [, limit = 1024] = /^Max open files +(\S+)/m.exec(readSystemFile('/proc/self/limits')) ?? []
  return Number(limit) || Infinity
}

/** The number of cores in the process's affinity mask, capped by its CPU limit. A limit of 2.5 cores counts as 3. */
export function usableCores(read: (file: string) => string = readSystemFile, cores: number = os.availableParallelism()): number {
  const limits = groupFolders('cpu', read('/proc/self/cgroup')).map((folder) => {
    const limit = read(`${folder}/cpu.max`) || `${read(`${folder}/cpu.cfs_quota_us`)} ${read(`${folder}/cpu.cfs_period_us`)}`
    const [quota = 0, period = 0] = limit.trim().split(/\s+/).map(Number)
    return quota > 0 && period > 0 ? Math.ceil(quota / period) : Infinity
  })
  return Math.min(cores, ...limits)
}

/** The folders of a process's group and of all groups above it, by /proc/PID/cgroup. A container may see its own group as the root. */
export function groupFolders(controller: 'cpu' | 'memory', groups: string): string[] {
  const first = new RegExp(String.raw`^\d+:(?:[^:\n]*,)?${controller}(?:,[^:\n]*)?:(/.*)$`, 'm').exec(groups)?.[1]
  const [root, own] = first === undefined ? ['/sys/fs/cgroup', /^0::(\/.*)$/m.exec(groups)?.[1]] : [`/sys/fs/cgroup/${controller}`, first]
  if (own === undefined) return []
  const folders: string[] = []
  for (let group = own; group !== '/'; group = dirname(group)) folders.push(`${root}${group}`)
  return [...folders, root]
}

/** A file of /proc or /sys; empty if this system has no such file. */
export function readSystemFile(file: string): string {
  try {
    return readFileSync(file, 'latin1')
  } catch {
    return ''
  }
}

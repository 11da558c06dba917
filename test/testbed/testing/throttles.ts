/** A slow disk, a small CPU quota and a memory limit for one process, by control groups of version 1 or 2. They need root. */
import { execFileSync } from 'node:child_process'
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmdirSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const ROOT = '/sys/fs/cgroup'
const IS_V2 = existsSync(`${ROOT}/cgroup.controllers`)
const DISK_BYTES = 256 * 2 ** 20

type Controller = 'cpu' | 'io' | 'memory'

/** Why this machine cannot throttle so, or false. */
export function whyNoThrottle(controller: Controller): string | false {
  try {
    accessSync(rootOf(controller), constants.W_OK)
    if (controller === 'io') execFileSync('sh', ['-c', 'losetup --find && command -v mkfs.ext4'], { stdio: 'ignore' })
    if (!IS_V2 || readFileSync(`${ROOT}/cgroup.subtree_control`, 'utf8').split(/\s/).includes(controller)) return false
    return `NOT RUN: the controller ${controller} is not enabled for control groups here`
  } catch (error) {
    return `NOT RUN: this machine cannot throttle ${controller}: ${(error as Error).message.split('\n')[0]}`
  }
}

/** A control group for one process. */
export class Throttle {
  readonly #folder: string

  constructor(controller: Controller, pid: number) {
    this.#folder = path.join(rootOf(controller), `polycast-test-${pid}`)
    mkdirSync(this.#folder)
    this.#set('cgroup.procs', pid)
  }

  /** The process may run for 1 ms in each period; undefined lifts the quota. */
  cpu(periodMs: number | undefined): void {
    if (IS_V2) return this.#set('cpu.max', periodMs === undefined ? 'max' : `1000 ${1000 * periodMs}`)
    if (periodMs !== undefined) this.#set('cpu.cfs_period_us', 1000 * periodMs)
    this.#set('cpu.cfs_quota_us', periodMs === undefined ? -1 : 1000)
  }

  /** 0 lifts the limit. */
  writes({ device }: OwnDisk, bytesPerSec: number): void {
    if (IS_V2) return this.#set('io.max', `${device} wbps=${bytesPerSec || 'max'}`)
    // Version 1 charges the kernel's write-back to the root group. On a busy machine it would take the process's pages past the limit.
    for (const folder of [this.#folder, rootOf('io')])
      writeFileSync(path.join(folder, 'blkio.throttle.write_bps_device'), `${device} ${bytesPerSec}`)
  }

  /** The process must have ended. */
  remove(): void {
    rmdirSync(this.#folder)
  }

  #set(file: string, value: string | number): void {
    writeFileSync(path.join(this.#folder, file), String(value))
  }
}

/** A control group with a memory limit. A process must begin in it, because an agent sizes its buffers at its start. */
export class MemoryLimit {
  /** Runs the command that follows it in the group. */
  readonly launcher: readonly string[]
  readonly #folder: string

  constructor(name: string, bytes: number) {
    this.#folder = path.join(rootOf('memory'), `polycast-test-${process.pid}-${name}`)
    mkdirSync(this.#folder)
    writeFileSync(path.join(this.#folder, IS_V2 ? 'memory.max' : 'memory.limit_in_bytes'), String(bytes))
    this.launcher = ['sh', '-c', 'echo $$ >"$0" && exec "$@"', path.join(this.#folder, 'cgroup.procs')]
  }

  /** The process must have ended. */
  remove(): void {
    rmdirSync(this.#folder)
  }
}

/** A file system on a loop device, so that its throttling holds up no other writer. It has no journal, whose thread is not throttled. */
export class OwnDisk {
  readonly folder: string
  /** `major:minor`. */
  readonly device: string

  /** Makes the disk in an empty directory. */
  constructor(directory: string) {
    const image = path.join(directory, 'image')
    this.folder = path.join(directory, 'mounted')
    mkdirSync(this.folder)
    writeFileSync(image, '')
    truncateSync(image, DISK_BYTES)
    execFileSync('mkfs.ext4', ['-q', '-O', '^has_journal', image])
    execFileSync('mount', ['-o', 'loop', image, this.folder])
    this.device = execFileSync('mountpoint', ['-d', this.folder], { encoding: 'utf8' }).trim()
  }

  unmount(): void {
    execFileSync('umount', ['--lazy', this.folder])
  }
}

function rootOf(controller: Controller): string {
  return IS_V2 ? ROOT : `${ROOT}/${controller === 'io' ? 'blkio' : controller}`
}

/**
 * The network and the small disks of a storm that has namespaces of its own (../launch.ts). All of it vanishes with the storm's process.
 *
 * Each member has a network namespace with one interface on a bridge. The storm itself is on that bridge too, with its upstreams, and no
 * partition affects it. There is no route out.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Cut } from '../history.ts'

/** The place of one member on the network. */
export interface Host {
  readonly address: string
  /** The prefix for commands there. */
  readonly launcher: readonly string[]
}

const SUBNET = '10.77.0'
/** A disk in memory takes only as much as is written to it. */
const DISK_BYTES = 8 * 1024 ** 3

export class Sandbox {
  /** The address of the storm's own servers. */
  readonly address: string = `${SUBNET}.254`
  readonly #folder: string
  #hosts = 0

  /** All mounts go below `folder`. */
  constructor(folder: string) {
    this.#folder = folder
    mountDisk(folder)
    const bridge = ['link add br0 type bridge mcast_snooping 0', `addr add ${this.address}/24 dev br0`, 'link set br0 up']
    run(['ip', '-batch', '-'], ['link set lo up', ...bridge])
  }

  addHost(name: string): Host {
    const namespace = path.join(this.#folder, `${name}.net`)
    const host = { address: `${SUBNET}.${++this.#hosts}`, launcher: ['nsenter', `--net=${namespace}`] }
    writeFileSync(namespace, '')
    run(['unshare', `--net=${namespace}`, 'true'])
    run(['ip', '-batch', '-'], [`link add ${name} type veth peer name eth0 netns ${namespace}`, `link set ${name} master br0 up`])
    const inside = ['link set lo up', 'link set eth0 addrgenmode none', `addr add ${host.address}/24 brd + dev eth0`, 'link set eth0 up']
    run([...host.launcher, 'ip', '-batch', '-'], [...inside, 'route add 224.0.0.0/4 dev eth0'])
    return host
  }

  /** Drops the packets of these cuts silently, unicast and multicast, in place of the former ones. */
  partition(cuts: readonly Cut[]): void {
    const rules = cuts.map(([from, to]) => `iifname ${from} oifname ${to} ether type ip drop`)
    run(
      ['nft', '-f', '-'],
      ['flush ruleset', 'table bridge storm {', 'chain cuts {', 'type filter hook forward priority 0', ...rules, '}', '}'],
    )
  }

  /** Mounts a disk for a member, and gives its path. */
  addDisk(name: string): string {
    mountDisk(path.join(this.#folder, name))
    return path.join(this.#folder, name)
  }

  /** Shrinks a disk until only `freeBytes` are left. Without them it gets its whole size back. */
  resizeDisk(disk: string, freeBytes?: number): void {
    // The kernel refuses a size below the bytes in use, and the agent may write between the two calls.
    for (let tries = 1; ; tries++) {
      const { blocks, bfree, bsize } = statfsSync(disk)
      const bytes = freeBytes === undefined ? DISK_BYTES : (blocks - bfree) * bsize + freeBytes
      const { status, stderr } = spawnSync('mount', ['-o', `remount,size=${bytes}`, disk], { encoding: 'utf8' })
      if (status === 0) return
      if (tries === 100) throw new Error(`${disk} cannot be resized: ${stderr}`)
    }
  }

  /** Detaches all mounts, so that their folder can be removed. */
  close(): void {
    run(['umount', '--lazy', this.#folder])
  }
}

function mountDisk(folder: string): void {
  mkdirSync(folder)
  run(['mount', '-t', 'tmpfs', '-o', `size=${DISK_BYTES},mode=0700`, 'tmpfs', folder])
}

function run([command = '', ...args]: readonly string[], inputLines: readonly string[] = []): void {
  execFileSync(command, args, inputLines.length === 0 ? {} : { input: `${inputLines.join('\n')}\n` })
}

/**
 * A LAN of network namespaces for the demonstration, in which the kernel limits each node's uplink.
 *
 * The demonstration starts itself again in a new namespace, which holds the switch and the seed. Each other node gets a namespace of its
 * own, with a link to that switch. Unlike the testbed, this needs no root where user namespaces are allowed. It changes nothing outside
 * the namespaces, and they vanish with their processes, even after kill -9.
 *
 * The nodes keep loopback addresses (`route_localnet`), so the agents behave as they do on a machine that cannot make the LAN.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'

/** The command prefix that runs a program in a new network namespace, with the right to configure it. */
export const IN_NEW_NAMESPACE: readonly string[] = [
  'unshare',
  '--net',
  ...(process.getuid?.() === 0 ? [] : ['--map-current-user', '--keep-caps']),
]

/** A user's PATH often lacks the folders of `ip` and `tc`. */
const PREAMBLE = 'set -e; PATH=$PATH:/usr/sbin:/sbin'
const BURST_SEC = 0.005
/** The kernel passes segments of up to 64 KiB to the shaper. */
const MIN_BURST_BYTES = 72 * 1024

/** The address of a node; the seed is node 0. Only Linux has loopback addresses beside 127.0.0.1, so elsewhere the nodes share it. */
export function addressOf(node: number): string {
  return process.platform === 'linux' ? `127.0.80.${node + 1}` : '127.0.0.1'
}

export class PrivateLan {
  readonly #bytesPerSec: number

  constructor(bytesPerSec: number) {
    this.#bytesPerSec = bytesPerSec
  }

  /** Tries to make a LAN with one node, and returns the reason if this machine does not allow it. */
  whyImpossible(): string | undefined {
    if (process.platform !== 'linux') return 'network namespaces need Linux'
    // The last `true` keeps the shell from replacing itself with the node, which looks for the switch in its parent.
    const [command, ...args] = [...IN_NEW_NAMESPACE, ...shell(`${this.#switchScript()}; "$@"; true`), ...this.launcher(1), 'true']
    const { status, error, stderr } = spawnSync(command, args, { encoding: 'utf8' })
    return status === 0 ? undefined : (error?.message ?? stderr.trim().split('\n')[0])
  }

  /** Makes the switch in this process's namespace, which must be a new one. */
  up(): void {
    if (Object.keys(networkInterfaces()).length > 0) throw new Error('the private LAN needs a network namespace of its own.')
    run(this.#switchScript())
  }

  /** The command prefix that makes a node and runs a program on it. The node lasts as long as that program. */
  launcher(node: number): string[] {
    const script = `ip link add eth0 type veth peer name port${node} netns $PPID
      nsenter --target $PPID --net ip link set port${node} master eth0 up
      ${this.#interfaceScript(node)}
      exec "$@"`
    return ['unshare', '--net', ...shell(script)]
  }

  /** The command prefix that runs a program on the node where the process `pid` runs. */
  launcherBeside(pid: number): string[] {
    return ['nsenter', '--target', String(pid), '--net']
  }

  /** Lifts the limit of the seed's uplink while `work` runs. */
  async withoutLimit<T>(work: () => Promise<T>): Promise<T> {
    run('tc qdisc del dev eth0 root')
    return work().finally(() => run(this.#limitScript()))
  }

  /** A bridge without an address of its own takes one from its ports, and would change it as nodes are added. */
  #switchScript(): string {
    return `ip link add eth0 address 02:00:00:00:80:01 type bridge; ${this.#interfaceScript(0)}`
  }

  #interfaceScript(node: number): string {
    return `ip link set lo up; ip address del 127.0.0.1/8 dev lo; ip address add 127.0.0.1/32 dev lo
      echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
      ip address add ${addressOf(node)}/24 dev eth0 scope global; ip link set eth0 up
      ${this.#limitScript()}`
  }

  #limitScript(): string {
    const burstBytes = Math.max(MIN_BURST_BYTES, Math.round(this.#bytesPerSec * BURST_SEC))
    return `tc qdisc add dev eth0 root tbf rate ${Math.round(this.#bytesPerSec * 8)}bit burst ${burstBytes} latency 100ms`
  }
}

function shell(script: string): [string, ...string[]] {
  return ['sh', '-c', `${PREAMBLE}; ${script}`, 'sh']
}

function run(script: string): void {
  const [command, ...args] = shell(script)
  execFileSync(command, args, { stdio: 'pipe' })
}

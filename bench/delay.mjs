/** Delays the packets of a link of the testbed. wirefilter does it in a process, so the kernel needs no netem. */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { batch, prefix } from './bed.mjs'

export const DELAY_PROGRAMS = ['wirefilter']

const START_LIMIT_MS = 10_000
/** Packets wait in a tap device while the process that reads it has no CPU. */
const QUEUE_PACKETS = 30_000

/** Adds `tripMs` to each round trip through a port of the switch, by way of two tap devices. The last argument comes from `onBed`. */
export async function delayPort(port, tripMs, { directory, processes }) {
  const [bridge, far, near] = [`br-${port}`, `far-${port}`, `near-${port}`]
  batch('sw', 'ip', [
    `tuntap add ${far} mode tap`,
    `tuntap add ${near} mode tap`,
    `link add ${bridge} up type bridge`,
    `link set ${port} master ${bridge}`,
    `link set ${far} master ${bridge} txqueuelen ${QUEUE_PACKETS} up`,
    `link set ${near} master br0 txqueuelen ${QUEUE_PACKETS} up`,
  ])
  // wirefilter splits its two ends at the first colon, so it reads the first URL from a file. A vde_switch in its place would drop bursts.
  const farUrlFile = join(directory, far)
  writeFileSync(farUrlFile, `tap://${far}\n`)
  const argv = ['wirefilter', '-v', `${farUrlFile}:tap://${near}`, '-d', String(tripMs / 2)]
  // It ends when its standard input does.
  processes.push({ child: spawn('nsenter', [`--net=/run/netns/tb-${prefix}-sw`, ...argv], { stdio: ['pipe', 'ignore', 'ignore'] }) })
  for (const endsAt = performance.now() + START_LIMIT_MS; !isForwarding(far) || !isForwarding(near); await sleep(50))
    if (performance.now() > endsAt) throw new Error(`wirefilter did not start: ${argv.join(' ')}`)
}

function isForwarding(tap) {
  return batch('sw', 'bridge', [`link show dev ${tap}`]).includes('state forwarding')
}

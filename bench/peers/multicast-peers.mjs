/** Tools that send a file by multicast: UFTP and udpcast. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Peer } from './peer.mjs'

/** These tools are told to send at this share of the link. The rest is left for headers and repairs. */
export const SHARE = 0.93

export class Uftp extends Peer {
  static needs = ['uftp', 'uftpd']

  async prepare() {
    const hook = join(this.run.directory, 'uftp-hook.sh')
    writeFileSync(hook, `#!/bin/sh\nexec ${this.script} "$COPY" "$DONE"\n`, { mode: 0o755 })
    for (const [i, host] of this.run.receivers.entries()) {
      const where = ['-D', this.place(host), '-I', 'eth0', '-U', uftpId(i + 1)]
      const argv = ['uftpd', '-d', ...where, '-B', '4194304', '-c', '1048576', '-s', hook, '-x', '1']
      this.start(i + 1, 'receiver', argv, { COPY: this.copy(host), DONE: this.done(host) })
    }
    await new Promise((resolve) => setTimeout(resolve, 1000))
  }

  send() {
    const { receivers, source, bitsPerSec, mtu } = this.run
    const kbps = Math.floor(((bitsPerSec || 2e9) * SHARE) / 1000)
    const ids = receivers.map((_, i) => uftpId(i + 1)).join(',')
    const block = mtu > 1500 ? '8800' : '1400'
    const how = ['-I', 'eth0', '-H', ids, '-b', block, '-B', '4194304', '-r', '0.05:0.01:1', '-s', '20']
    return this.start(0, 'sender', ['uftp', ...this.rateFlags(kbps), ...how, source])
  }

  rateFlags(kbps) {
    return ['-R', String(kbps)]
  }
}

/** UFTP that finds the rate by itself. */
export class UftpTfmcc extends Uftp {
  rateFlags(kbps) {
    return ['-C', `tfmcc:init=${Math.min(100_000, Math.floor(kbps / 2))}:max=${kbps}`]
  }
}

export class Udpcast extends Peer {
  static needs = ['udp-sender', 'udp-receiver']

  async prepare() {
    for (const [i, host] of this.run.receivers.entries()) {
      this.place(host)
      const receive = ['udp-receiver', '--interface', 'eth0', '--file', this.copy(host), '--nokbd', '--no-progress', '--rcvbuf', '4194304']
      const both = `${receive.join(' ')} && ${this.script} ${this.copy(host)} ${this.done(host)}`
      this.start(i + 1, 'receiver', ['sh', '-c', both])
    }
    await new Promise((resolve) => setTimeout(resolve, 1000))
  }

  send() {
    const { n, source, bitsPerSec } = this.run
    const limit = bitsPerSec === 0 ? [] : ['--max-bitrate', `${Math.floor((bitsPerSec * SHARE) / 1000)}k`]
    const how = ['--full-duplex', '--min-receivers', String(n), '--max-wait', '10', '--blocksize', '1456', ...limit]
    return this.start(0, 'sender', ['udp-sender', '--interface', 'eth0', '--file', source, '--nokbd', '--no-progress', ...how])
  }
}

function uftpId(k) {
  return `0x${k.toString(16).toUpperCase().padStart(8, '0')}`
}

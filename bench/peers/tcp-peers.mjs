/** Tools that pass a file on over TCP: a chain of netcat and tee, and two clients of BitTorrent. */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { listening } from '../bed.mjs'
import { Peer } from './peer.mjs'

const CHAIN_PORT = 9000
const PEER_PORT = 6881
const TRACKER_PORT = 6969
/** Pieces of 256 KiB. */
const PIECE_POWER = '18'
/** Debian's own Python, which has the module of python3-libtorrent. */
const PYTHON = '/usr/bin/python3'
const START_LIMIT_MS = 120_000

/** h1 receives from h0 and passes on to h2 meanwhile, and so on. */
export class Chain extends Peer {
  static needs = ['nc']

  async prepare() {
    const { receivers, addresses } = this.run
    // Each host connects to the next one as it starts, so the last one starts first.
    for (const [i, host] of [...receivers.entries()].toReversed()) {
      this.place(host)
      const next = receivers[i + 1]
      const write = next === undefined ? '>"$0"' : `| tee "$0" | nc -N ${addresses.get(next)} ${CHAIN_PORT}`
      const line = `nc -l ${CHAIN_PORT} </dev/null ${write} && "$1" "$0" "$2"`
      await listening(this.start(i + 1, 'receiver', ['sh', '-c', line, this.copy(host), this.script, this.done(host)]).child, CHAIN_PORT)
    }
  }

  send() {
    const { addresses, source } = this.run
    this.start(0, 'sender', ['sh', '-c', `exec nc -N ${addresses.get('h1')} ${CHAIN_PORT} <"$0"`, source])
  }
}

/** aria2 with a tracker on h0. It verifies each piece itself, so its copy is not hashed again. */
export class Aria2 extends Peer {
  static needs = ['aria2c', 'opentracker', 'mktorrent']

  async prepare() {
    const { addresses, directory, source } = this.run
    const origin = addresses.get('h0')
    this.torrent = makeTorrent(this.run, `http://${origin}:${TRACKER_PORT}/announce`)
    // Debian's opentracker serves only listed torrents. It reads the list after it has changed its root directory.
    const torrent = readFileSync(this.torrent)
    const info = torrent.subarray(torrent.indexOf('4:info') + '4:info'.length, -1)
    const listed = this.place('tracker')
    writeFileSync(join(listed, 'whitelist'), `${createHash('sha1').update(info).digest('hex')}\n`)
    const tracker = ['opentracker', '-i', origin, '-p', String(TRACKER_PORT), '-d', listed, '-w', 'whitelist']
    await listening(this.start(0, 'tracker', tracker).child, TRACKER_PORT)
    await listening(this.#start(0, 'sender', ['--bt-seed-unverified=true', '-d', dirname(source)]).child, PEER_PORT)
    this.hook = join(directory, 'aria2-hook.sh')
    writeFileSync(this.hook, '#!/bin/sh\n: >"$DONE"\n', { mode: 0o755 })
    // The seed announces itself meanwhile.
    await sleep(1000)
  }

  send() {
    for (const [i, host] of this.run.receivers.entries())
      this.#start(i + 1, 'receiver', [`--on-bt-download-complete=${this.hook}`, '-d', this.place(host)], { DONE: this.done(host) })
  }

  #start(k, role, flags, env) {
    const quiet = ['--no-conf=true', '--console-log-level=warn', '--summary-interval=0']
    const network = ['--enable-dht=false', '--disable-ipv6=true', `--listen-port=${PEER_PORT}`, '--bt-tracker-interval=5']
    const peers = ['--bt-enable-lpd=true', '--bt-lpd-interface=eth0', '--bt-max-peers=0', '--bt-request-peer-speed-limit=1000M']
    const files = ['--seed-ratio=0.0', '--file-allocation=none', '--disk-cache=64M']
    return this.start(k, role, ['aria2c', ...quiet, ...network, ...peers, ...files, ...flags, this.torrent], env)
  }
}

/** libtorrent without a tracker: each host connects to all hosts before it. The clients are loaded before the time begins. */
export class Libtorrent extends Peer {
  static needs = [PYTHON, '/usr/lib/python3/dist-packages/libtorrent.egg-info', 'mktorrent']

  async prepare() {
    const { addresses, receivers, source } = this.run
    const torrent = makeTorrent(this.run)
    const hosts = ['h0', ...receivers]
    const readyFile = (host) => join(this.results, `${host}.ready`)
    this.goFile = join(this.results, 'go')
    for (const [k, host] of hosts.entries()) {
      const settings = {
        ...{ address: addresses.get(host), port: PEER_PORT, peers: hosts.slice(0, k).map((other) => addresses.get(other)) },
        ...{ torrent, isSeed: k === 0, directory: k === 0 ? dirname(source) : this.place(host) },
        ...{ readyFile: readyFile(host), goFile: this.goFile, doneFile: this.done(host) },
      }
      this.start(k, k === 0 ? 'sender' : 'receiver', [PYTHON, join(import.meta.dirname, 'libtorrent-client.py'), JSON.stringify(settings)])
    }
    for (const endsAt = performance.now() + START_LIMIT_MS; !hosts.every((host) => existsSync(readyFile(host))); await sleep(100))
      if (performance.now() > endsAt) throw new Error(`not all clients of libtorrent started within ${START_LIMIT_MS / 1000} s`)
  }

  send() {
    writeFileSync(this.goFile, '')
  }
}

function makeTorrent({ directory, source, piecePower = PIECE_POWER }, tracker) {
  const torrent = join(directory, 'payload.torrent')
  execFileSync('mktorrent', ['-l', piecePower, ...(tracker === undefined ? [] : ['-a', tracker]), '-o', torrent, source])
  return torrent
}

/**
 * Machines on which the manual's commands run as they are written. Each is a host of a LAN with its own name, /etc, /srv and /var/lib.
 * They share a working folder, and have no systemd.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { Cluster, MAIN, until, watchCli, type RunningCli } from '../../testing/cluster.ts'
import { Lan } from './lan.ts'

/** `$1` is the machine's folder, and `$2` its name. */
const BOOT = `set -e
cd "$1"
mount -t tmpfs tmpfs .
cd "$1"
mkdir changes work srv lib
mount -t overlay overlay -o lowerdir=/etc,upperdir=changes,workdir=work /etc
mount --bind srv /srv
mount --bind lib /var/lib
mount -t tmpfs tmpfs /run
rm -rf /etc/polycast /etc/nginx /etc/systemd/system/polycast.service*
mkdir /etc/polycast /etc/nginx
hostname "$2"
echo ready
exec sleep 3600`

/** `on MACHINE COMMAND…` runs a program there. `polycast` runs on the machine `$ON`. */
const PRELUDE = `set -eo pipefail
on() { local pid="PID_$1"; shift; nsenter --target "\${!pid}" --net --mount --uts --wd="$PWD" "$@"; }
polycast() { on "$ON" "$NODE" "$MAIN" "$@"; }
sudo() { SUDO_USER=operator SUDO_UID=1000 "$@"; }
`

export class ManualMachines {
  readonly names: readonly string[]
  /** Variables of every script. */
  readonly variables: Record<string, string> = {}
  readonly #folder: string

  private constructor(names: readonly string[], folder: string) {
    this.names = names
    this.#folder = folder
  }

  /** The first machine has the address 10.77.0.1. Programs in `bin` of the working folder come first in the path. */
  static async up(t: TestContext, prefix: string, names: readonly string[]): Promise<ManualMachines> {
    const lan = Lan.up({ prefix, hosts: names.length })
    t.after(() => lan.down())
    const { directory } = await Cluster.open(t)
    const machines = new ManualMachines(names, path.join(directory, 'work'))
    mkdirSync(path.join(machines.#folder, 'bin'), { recursive: true })
    for (const [host, name] of names.entries()) {
      const folder = path.join(directory, name)
      mkdirSync(folder)
      const [program, ...args] = [...lan.launcher(host), 'unshare', '--mount', '--uts', 'sh', '-c', BOOT, 'sh', folder, name]
      const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
      const booting = watchCli(child)
      await until(`${name} is up`, () => (assert.equal(child.exitCode, null, booting.complained()), booting.printed() !== ''))
      machines.variables[`PID_${name}`] = String(child.pid)
    }
    return machines
  }

  /** Starts a script in the working folder. Its complaints are a part of its output. */
  start(script: string, machine: string = this.names[0]!): RunningCli {
    const PATH = `${path.join(this.#folder, 'bin')}:${process.env['PATH']}`
    const env = { ...this.variables, PATH, HOME: this.#folder, NODE: process.execPath, MAIN, ON: machine }
    return watchCli(spawn('bash', ['-c', `exec 2>&1; ${PRELUDE}${script}`], { cwd: this.#folder, env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }

  /** The output of a script that has to end with this exit code. */
  async run(script: string, machine?: string, exitCode = 0): Promise<string> {
    const { code, stdout } = await this.start(script, machine).result
    assert.equal(code, exitCode, `${script}\n${stdout}`)
    return stdout
  }
}

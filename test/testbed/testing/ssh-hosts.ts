/**
 * Hosts of a LAN that each run a real sshd. Host 0 is the operator's machine, whose ssh knows host K as webK.
 *
 * Every host has its own name, homes, /srv, /tmp, /var/tmp, /dev/shm, /etc, /usr/local, /opt, /var/lib, /var/log and /run, and no systemd.
 * Its users are root, `deploy` and `other`. It has neither Node nor Polycast, unless its options say so.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { eventsOf, until, watchCli, type CliResult, type RunningCli } from '../../testing/cluster.ts'
import { needs } from '../../testing/shell.ts'
import { Lan, type LanOptions } from './lan.ts'

const CHECKOUT = path.resolve(import.meta.dirname, '../../../..')
const SSHD = '/usr/sbin/sshd'
const ENVIRONMENT = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' }

/** The options of a test that uses these hosts. */
export const NEEDS_SSHD: { skip: string | false } = existsSync(SSHD) ? needs('ssh', 'sudo') : { skip: 'NOT TESTED: sshd is not installed' }

export interface SshHostOptions {
  /** The user whom ssh logs in as, unless the list names another. Default: root. */
  readonly user?: 'root' | 'deploy'
  /** Whether `deploy` may use sudo without a password. */
  readonly hasSudo?: boolean
  /** The commands in /usr/local/bin. `polycast` is this checkout, read-only, and includes Node. */
  readonly installed?: 'node' | 'polycast'
  /** Lines of sshd_config. They outrank the usual ones. */
  readonly sshdOptions?: readonly string[]
  /** Shell code that root runs on the host before sshd starts. `$k` is the host's number, and /run/shared is the same on all hosts. */
  readonly before?: string
  /** The number of the host through which ssh reaches this one. */
  readonly jump?: number
}

export interface SshHostsOptions extends Omit<LanOptions, 'hosts'> {
  /** web1, web2 and so on. */
  readonly hosts: readonly SshHostOptions[]
  /** The built checkout whose `polycast` is installed. Default: this one. */
  readonly checkout?: string
  /** An executable that is installed as `polycast` in place of the checkout's bundle. */
  readonly executable?: string
}

/** A test, or another owner that calls these functions at its end. */
export interface Owner {
  after(cleanUp: () => void): void
}

/** The checkout, Node and the test's folder may lie below a folder that gets covered. So they are first mounted in the new /run. */
const BOOT = `set -e
umask 022
own=$folder/h$k
mkdir "$own"; cd "$own"
mkdir -p run root home/deploy home/other srv tmp var/tmp var/lib var/log dev/shm usr/local/bin opt
chmod 1777 tmp var/tmp dev/shm; chmod 700 root; chown 2001:2001 home/deploy; chown 2002:2002 home/other
mount -t tmpfs -o mode=755 tmpfs run
mkdir run/sshd run/own run/changes run/work run/checkout
show() { if [ -d "$1" ]; then mkdir -p "$2"; else touch "$2"; fi; mount --bind -o "\${3:-ro}" "$1" "$2"; }
mount --bind . run/own
show "$folder/keys" run/keys; show "$folder/shared" run/shared rw
[ -z "$installed" ] || show "$node" run/node
[ "$installed" != polycast ] || for name in bench dist deploy node_modules package.json; do show "$checkout/$name" "run/checkout/$name"; done
[ "$installed" != polycast ] || [ -z "$executable" ] || show "$executable" run/executable
mount --rbind run /run; cd /
mount -t tmpfs tmpfs "$checkout"
for file in "$node" /usr/bin/node /usr/bin/nodejs /usr/bin/polycast; do [ ! -f "$file" ] || mount --bind /dev/null "$file"; done
for name in root home srv tmp var/tmp var/lib var/log dev/shm usr/local opt; do mount --bind "/run/own/$name" "/$name"; done
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/changes,workdir=/run/work /etc
rm -rf /etc/polycast /etc/systemd/system/polycast.service* /etc/machine-id /etc/hosts /etc/resolv.conf /etc/ssh/ssh_config /etc/sudoers
hostname "$host"; echo "127.0.0.1 localhost $host" > /etc/hosts; printf '%032x\\n' $((k + 1)) > /etc/machine-id
: > /etc/passwd; : > /etc/shadow; : > /etc/group
user() { echo "$1:x:$2:$2::$3:/bin/sh" >> /etc/passwd; echo "$1:*:20000::::::" >> /etc/shadow; echo "$1:x:$2:" >> /etc/group; }
user root 0 /root; user sshd 100 /run/sshd; user nobody 65534 /; user deploy 2001 /home/deploy; user other 2002 /home/other
printf '%s\\n' 'Defaults !fqdn' "Defaults secure_path=$PATH" 'root ALL=(ALL:ALL) ALL' "$sudoers" > /etc/sudoers; chmod 440 /etc/sudoers
[ -z "$installed" ] || ln -s /run/node /usr/local/bin/node
if [ -e /run/executable ]; then
  ln -s /run/executable /usr/local/bin/polycast
elif [ "$installed" = polycast ]; then
  printf '#!/bin/sh\\nexec /run/node /run/checkout/dist/bundle/polycast.cjs "$@"\\n' > /usr/local/bin/polycast
  chmod +x /usr/local/bin/polycast
fi
[ "$k" != 0 ] || { cp /run/keys/ssh_config /etc/ssh; show /run/shared "$folder/shared" rw; }
echo "$sshd_config" > /etc/ssh/sshd_config
eval "$before"
exec ${SSHD} -D -e`

const SSHD_CONFIG = ['HostKey /run/keys/host', 'AuthorizedKeysFile /run/keys/user.pub', 'StrictModes no', 'UsePAM no', 'PidFile none']

export type SshReceipt = Receipt & { readonly sshWay?: string }

/** The receipts that a command with `--json` has printed, by host. The command must have ended with `code`. */
export function receiptsOf(result: CliResult, code: number): Record<string, SshReceipt> {
  assert.equal(result.code, code, result.stdout + result.stderr)
  return Object.fromEntries(eventsOf(result).flatMap((one) => (one.event === 'receipt' ? [[one.receipt.member, one.receipt]] : [])))
}

export class SshHosts {
  readonly lan: Lan
  /** The working folder of the operator's commands. It has this path for them and for the test, and is /run/shared on every host. */
  readonly directory: string
  /** Further variables for all commands. */
  variables: Readonly<Record<string, string>> = {}
  readonly #servers: { readonly pid: number; readonly output: RunningCli }[] = []

  private constructor(lan: Lan, directory: string) {
    this.lan = lan
    this.directory = directory
  }

  /** The hosts and their processes end with the test. The file hosts.txt in `directory` lists all but the operator's. */
  static async up(t: Owner, { hosts, checkout = CHECKOUT, executable, ...options }: SshHostsOptions): Promise<SshHosts> {
    const lan = Lan.up({ ...options, hosts: hosts.length + 1 })
    const folder = mkdtempSync(path.join(tmpdir(), 'polycast-ssh-'))
    t.after(() => {
      lan.down()
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
    })
    const made = new SshHosts(lan, path.join(folder, 'shared'))
    mkdirSync(made.directory)
    writeFileSync(path.join(made.directory, 'hosts.txt'), hosts.map((_, index) => `web${index + 1}\n`).join(''))
    writeKeys(path.join(folder, 'keys'), lan, hosts)
    await Promise.all(
      [{ installed: 'polycast' } as const, ...hosts].map((host, k) => made.#boot({ folder, checkout, executable }, k, host)),
    )
    return made
  }

  /** The path by which the test can open a host's file. An absolute symlink along the path would lead out of the host. */
  at(host: number, file: string): string {
    return `/proc/${this.#servers[host]!.pid}/root${file}`
  }

  /** Starts a program as root of a host, without ssh. `kill` reaches the program itself. */
  start(host: number, command: readonly string[], input = ''): RunningCli {
    const into = ['--target', String(this.#servers[host]!.pid), '--net', '--mount', '--uts', 'env', '-C', host === 0 ? this.directory : '/']
    const child = spawn('nsenter', [...into, ...command], { env: { ...ENVIRONMENT, ...this.variables } })
    child.stdin.on('error', () => undefined).end(input) // A program need not read its input.
    return watchCli(child as unknown as Parameters<typeof watchCli>[0])
  }

  /** The output of a script that root runs on a host, and that must succeed. */
  async must(host: number, script: string): Promise<string> {
    const { code, stdout, stderr } = await this.start(host, ['sh', '-ec', script]).result
    assert.equal(code, 0, `${script}\n${stdout}${stderr}`)
    return stdout
  }

  /** Runs `polycast` on the operator's machine. */
  polycast(...args: readonly string[]): Promise<CliResult> {
    return this.start(0, ['polycast', ...args]).result
  }

  /** Runs `ssh` on the operator's machine. */
  ssh(...args: readonly string[]): Promise<CliResult> {
    return this.start(0, ['ssh', ...args]).result
  }

  sshdLog(host: number): string {
    return this.#servers[host]!.output.complained()
  }

  /** The processes of a host other than its listening sshd. Those of open logins count. */
  strays(host: number): { pid: number; command: string }[] {
    const pids = execFileSync('ip', ['netns', 'pids', this.lan.namespace(`h${host}`)], { encoding: 'utf8' }).match(/\d+/g) ?? []
    const all = pids.map((pid) => ({ pid: Number(pid), command: commandOf(pid) }))
    return all.filter(({ pid, command }) => pid !== this.#servers[host]!.pid && command !== '')
  }

  async #boot(
    paths: { readonly folder: string; readonly checkout: string; readonly executable: string | undefined },
    k: number,
    { installed, hasSudo, sshdOptions = [], before }: SshHostOptions,
  ): Promise<void> {
    const env = {
      ...ENVIRONMENT,
      ...paths,
      installed,
      before,
      k: String(k),
      host: k === 0 ? 'operator' : `web${k}`,
      node: process.execPath,
      sudoers: hasSudo === true ? 'deploy ALL=(ALL:ALL) NOPASSWD: ALL' : '',
      sshd_config: [...sshdOptions, ...SSHD_CONFIG].join('\n'),
    }
    const [program, ...args] = [...this.lan.launcher(k), 'unshare', '--mount', '--uts', 'sh', '-c', BOOT]
    const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#servers[k] = { pid: child.pid!, output: watchCli(child) }
    await until(`${env.host} listens`, () => (assert.equal(child.exitCode, null, this.sshdLog(k)), this.sshdLog(k).includes('listening')))
  }
}

function writeKeys(folder: string, lan: Lan, hosts: readonly SshHostOptions[]): void {
  mkdirSync(folder)
  for (const name of ['user', 'host']) execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', path.join(folder, name)])
  writeFileSync(path.join(folder, 'known_hosts'), `* ${readFileSync(path.join(folder, 'host.pub'), 'utf8')}`)
  const lines = hosts.flatMap(({ user = 'root', jump }, index) => [
    `Host web${index + 1}`,
    `HostName ${lan.address(index + 1)}`,
    `User ${user}`,
    ...(jump === undefined ? [] : [`ProxyJump web${jump}`]),
  ])
  // The default key exchange costs many times the CPU.
  lines.push('Host *', 'IdentityFile /run/keys/user', 'UserKnownHostsFile /run/keys/known_hosts', 'KexAlgorithms curve25519-sha256')
  writeFileSync(path.join(folder, 'ssh_config'), `${lines.join('\n')}\n`)
}

function commandOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ').trim()
  } catch {
    return '' // It has ended meanwhile.
  }
}

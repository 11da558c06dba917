/**
 * A freshly installed Debian without Node, booted by its own systemd in namespaces of its own. Its network is one link that leads nowhere,
 * the kernel's settings are read-only for it, and all that it changes is in memory and gone with it.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { DEBIAN_SUITE } from '../../../tools/packaging/image-base.ts'
import { keptFolder } from '../../../tools/packaging/kept-folder.ts'
import { runProgram } from '../../../tools/packaging/run-program.ts'
import { Cluster, runCli, until, watchCli, type Agent, type CliResult, type RunningCli } from '../../testing/cluster.ts'
import { needs } from '../../testing/shell.ts'
import { Sender, succeed } from './sender.ts'
import { ROOT } from './versions.ts'

/** The options of a test that installs a package on such a machine. */
export const ON_DEBIAN: ReturnType<typeof needs> = needs('mmdebstrap', 'dpkg-deb', 'ip', 'unshare', 'nsenter', 'curl')

/** The machine's address, and one for an agent of the test on the same link. */
const ADDRESSES = { machine: '192.0.2.1', neighbour: '192.0.2.2' } as const

/** dbus, polkitd and curl are for the manual's example of a release. */
const PACKAGES = ['systemd', 'passwd', 'libstdc++6', 'sudo', 'dbus', 'polkitd', 'curl', 'rpm']

/** `$1` is the installed system, `$2` an empty folder, and `$3` the folder that the machine sees as /mnt. */
const BOOT = `set -e
mount -t tmpfs tmpfs "$2"
cd "$2"
mkdir -m 755 upper work root
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
cd root
mount --bind -o ro "$3" mnt
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for name in null zero full random urandom tty; do cp -a /dev/$name dev; done
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
echo m > etc/hostname
ip link set lo up
ip link add eth0 type veth peer name eth1
for address in ${Object.values(ADDRESSES).join(' ')}; do ip address add $address/24 dev eth0; done
for link in eth0 eth1; do ip link set $link up; done
pivot_root . media
umount -l /media
exec env -i container=test setpriv --bounding-set=-sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog /lib/systemd/systemd --unit=basic.target`

export class EmptyDebian {
  /** The process id of the machine's systemd, as seen from outside its namespaces. */
  readonly #pid: string

  private constructor(pid: string) {
    this.#pid = pid
  }

  /**
   * Boots a machine that sees `shared` as /mnt, and has these further packages. Their services are not started. Where it cannot be booted
   * the test is skipped, and undefined is returned.
   */
  static async boot(t: TestContext, shared: string, packages: readonly string[] = []): Promise<EmptyDebian | undefined> {
    const skip = (why: string): undefined => t.skip(`NOT RUN: ${why}`) as undefined
    const flags = ['--mount', '--net', '--pid', '--uts', '--ipc', '--cgroup', '--fork', '--kill-child']
    if (process.getuid?.() !== 0 || spawnSync('unshare', [...flags, 'true']).status !== 0) return skip('needs root and namespaces')
    const group = await makeControlGroup()
    if (group === undefined) return skip('systemd needs a control group of version 2, and none can be made here')
    const scratch = await mkdtemp(path.join(tmpdir(), 'polycast-debian-'))
    let end = (): Promise<unknown> => Promise.resolve()
    t.after(async () => {
      await end()
      await until('its processes are gone', () => readFileSync(`${group}/cgroup.events`, 'utf8').includes('populated 0'))
      await runProgram('find', [group, '-type', 'd', '-delete'])
      await rm(scratch, { recursive: true })
    })
    const args = [group, 'unshare', ...flags, 'sh', '-c', BOOT, 'sh', await installedSystem([...PACKAGES, ...packages]), scratch, shared]
    const first = spawn('sh', ['-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
    const booting = watchCli(first)
    const exited = once(first, 'exit')
    end = () => (first.kill('SIGKILL'), exited)
    let pid = ''
    await until('systemd answers', () => {
      assert.equal(first.exitCode, null, booting.complained())
      pid = readFileSync(`/proc/${first.pid}/task/${first.pid}/children`, 'utf8').trim()
      return pid !== '' && readFileSync(`/proc/${pid}/comm`, 'utf8') === 'systemd\n' && existsSync(`/proc/${pid}/root/run/systemd/private`)
    })
    const machine = new EmptyDebian(pid)
    await machine.must('systemctl start basic.target; ! command -v node')
    return machine
  }

  /** A path of the machine, as this process opens it. */
  at(file: string): string {
    return `/proc/${this.#pid}/root${file}`
  }

  /** A command prefix that runs a program of the test's host in the network of the booted machine. */
  get launcher(): string[] {
    return ['nsenter', `--net=/proc/${this.#pid}/ns/net`]
  }

  /** A value for `--ssh-command` that opens a shell of this user, without sshd. */
  loginAs(user: string): string {
    return `nsenter --target ${this.#pid} --mount --net --pid --uts --ipc sh -c 'exec su -l ${user}' sh`
  }

  /** Starts a shell script as root. */
  start(script: string): RunningCli {
    const env = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root' }
    const into = ['--target', this.#pid, '--mount', '--net', '--pid', '--uts', '--ipc']
    return watchCli(spawn('nsenter', [...into, 'sh', '-ec', script], { env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }

  run(script: string): Promise<CliResult> {
    return this.start(script).result
  }

  /** The output of a script that must succeed. */
  must(script: string): Promise<string> {
    return succeed(this.run(script))
  }
}

/** Starts the first machine of a secured cluster beside `machine`. Returns its agent, a sender there, and the line that joins it. */
export async function firstMachine(
  t: TestContext,
  machine: EmptyDebian,
  folder: string,
): Promise<{ agent: Agent; sender: Sender; join: string }> {
  const cluster = await Cluster.open(t)
  const dataDirectory = path.join(cluster.directory, 'data')
  await succeed(runCli('init', '--data', dataDirectory, '--name', 's', '--address', ADDRESSES.neighbour))
  const agent = await cluster.start('s', {
    dataDirectory,
    launcher: machine.launcher,
    address: ADDRESSES.neighbour,
    flags: ['--mirror', 'off'],
  })
  const join = `polycast join ${agent.swarm} --token ${(await succeed(agent.cli('token', 'create'))).trim()}`
  return { agent, sender: new Sender(cluster, agent, 'm', machine.at(folder)), join }
}

/** Makes a control group below this process's own, so that all limits of this process hold for the machine. */
async function makeControlGroup(): Promise<string | undefined> {
  const [, mounted] = /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/mounts', 'utf8')) ?? []
  const [, own] = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'utf8')) ?? []
  if (mounted === undefined || own === undefined) return undefined
  return await mkdtemp(path.join(mounted, own, 'polycast-test-')).catch(() => undefined) // Most containers mount cgroups read-only.
}

/** Debian's essential packages and these, kept in .work/. */
async function installedSystem(packages: readonly string[]): Promise<string> {
  const folder = path.join(ROOT, '.work', ['debian', DEBIAN_SUITE, ...packages].join('-'))
  const flags = ['--variant=essential', `--include=${packages.join()}`, '--dpkgopt=force-unsafe-io']
  return keptFolder(folder, (draft) => runProgram('mmdebstrap', [...flags, DEBIAN_SUITE, draft]))
}

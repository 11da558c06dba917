/** The operator's machine and three hosts with real sshd and sudo, and the faults that can hit them. */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { shellWord } from '#src/core/lib/escaped-text.js'
import { SshHosts, type Owner } from '../../testbed/testing/ssh-hosts.ts'
import { snapshotOf, type Snapshot } from '../like-rsync/snapshots.ts'
import { HOSTS, UIDS, type Host, type User } from './story.ts'

/** Root's files, which planted links lead to. They have the names of a build's entries, so that a delivery would change them. */
export const GUARDED = '/etc/guarded'

/** The folders of the PATH in which the user `other` can put a program. In `given` that takes root's help, as by `sudo mv`. */
export const OPEN_FOLDERS = {
  own: '/opt/own',
  sticky: '/opt/sticky',
  group: '/opt/group',
  missing: '/home/other/bin',
  given: '/opt/given',
} as const

/** A planted program adds its path to this file if root runs it. */
export const TRACE = '/run/ran'

const PATH = [...Object.values(OPEN_FOLDERS), '/usr/local/bin', '/usr/bin', '/bin'].join(':')

const SET_UP = `install -d -o other /opt/own; install -d -m 1777 /opt/sticky; install -d -m 775 -g other /opt/group; mkdir /opt/given
echo 'Defaults secure_path=${PATH}' >>/etc/sudoers
mkdir -p ${GUARDED}/sub ${GUARDED}/site/sub ${GUARDED}/uploads
for name in index secret sub/a site/index site/sub/a uploads/photo; do echo guarded >${GUARDED}/$name; done`

/** The folders of Polycast's own. A snapshot leaves their entries out. */
export const OWN_FOLDER: RegExp = /^polycast-(?:state|program|lists)-(\d+)$/

export class SshWorld {
  readonly hosts: SshHosts

  private constructor(hosts: SshHosts) {
    this.hosts = hosts
  }

  static async up(owner: Owner, checkout: string | undefined): Promise<SshWorld> {
    const host = { user: 'deploy', hasSudo: true, installed: 'node', before: SET_UP, sshdOptions: [`SetEnv PATH=${PATH}`] } as const
    return new SshWorld(await SshHosts.up(owner, { prefix: `storm${process.pid}`, hosts: HOSTS.map(() => host), checkout }))
  }

  /** Runs a script that must succeed on a host, without ssh and with the usual PATH. */
  async run(host: Host, user: User, script: string): Promise<void> {
    await this.hosts.must(numberOf(host), asUser(user, script))
  }

  async runOnAll(user: User, script: string): Promise<void> {
    await Promise.all(HOSTS.map((host) => this.run(host, user, script)))
  }

  /** Repeats a script on a host, whether it fails or not, until the result is called. */
  repeat(host: Host, user: User, script: string): () => Promise<void> {
    const { result } = this.hosts.start(numberOf(host), ['sh', '-c', asUser(user, `until [ -e /run/stop ]; do ${script} || :; done 2>&-`)])
    return async () => {
      await this.run(host, 'root', ': >/run/stop')
      await result
      await this.run(host, 'root', 'rm /run/stop')
    }
  }

  /** The path by which this process can read a host's file. */
  at(host: Host, path: string): string {
    return this.hosts.at(numberOf(host), path)
  }

  /** All files that the hosts have of their own. Of /etc these are the ones that differ from this machine's. */
  disks(): Record<Host, Snapshot> {
    const diskOf = (host: Host): Snapshot => {
      const etc = [...snapshotOf(this.at(host, '/run/changes'))].map(([path, entry]) => [`etc/${path}`, entry] as const)
      return new Map([...snapshotOf(this.at(host, '/run/own'), OWN_FOLDER), ...etc])
    }
    return { web1: diskOf('web1'), web2: diskOf('web2'), web3: diskOf('web3') }
  }

  /** The planted programs that root has run since the last call. */
  takeTrace(): string[] {
    return HOSTS.flatMap((host) => {
      const file = this.at(host, TRACE)
      const lines = existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : []
      rmSync(file, { force: true })
      return [...new Set(lines)].map((line) => `${host}:${line}`)
    })
  }

  /** A host that is down refuses each login. */
  setDown(host: Host, isDown: boolean): void {
    const refusing = 'table inet down { chain in { type filter hook input priority 0; tcp dport 22 reject with tcp reset; }; }'
    this.hosts.lan.onHost(numberOf(host), 'nft', isDown ? refusing : 'flush ruleset')
  }

  /** The processes of the logins at a host, or those of the operator's machine. */
  processes(host: Host | 'operator'): { pid: number; command: string }[] {
    return this.hosts.strays(host === 'operator' ? 0 : numberOf(host))
  }

  /** Waits until the commands have left no process. After `limitMs` it kills those that remain, and names them. */
  async settle(limitMs: number): Promise<string[]> {
    for (const since = performance.now(); ; await sleep(50)) {
      const left = (['operator', ...HOSTS] as const).flatMap((host) => this.processes(host).map((one) => ({ host, ...one })))
      if (left.length > 0 && performance.now() - since < limitMs) continue
      for (const { pid } of left) kill(pid)
      return left.map(({ host, command }) => `${host}: ${command.slice(0, 80)}`)
    }
  }
}

/** Sends SIGKILL to a process of the storm's own hosts. */
export function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // It has ended by itself.
  }
}

function numberOf(host: Host): number {
  return HOSTS.indexOf(host) + 1
}

function asUser(user: User, script: string): string {
  return `exec setpriv --reuid ${UIDS[user]} --regid ${UIDS[user]} --clear-groups sh -ec ${shellWord(`umask 022; ${script}`)}`
}

/** Hosts that have only a few tools. Each is a folder on this machine, and a script that stands for ssh starts a shell in it. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { runProgram } from '../../tools/packaging/run-program.ts'

const BASIC_TOOLS = 'sh uname ls cat head dd tee mkdir chmod df rm rmdir mv ln sleep cmp'.split(' ')

export interface BareHost {
  /** Programs beside the basic ones. */
  readonly tools?: readonly string[]
  /** Shell scripts that stand for programs. */
  readonly fakes?: Readonly<Record<string, string>>
  /** Shell code that runs at each login. */
  readonly login?: string
  readonly isBusyBox?: boolean
}

/** A host with all tools of the direct way. It tells its real user, so commands need `--ssh-cache` to keep out of /var/tmp. */
export const DIRECT_HOST: Required<Pick<BareHost, 'tools' | 'fakes'>> = {
  tools: 'chown chgrp touch readlink sync grep sed tail tr tar gzip stat sha256sum'.split(' '),
  fakes: { id: `exec ${toolPath('id')} "$@"` },
}

export function toolPath(name: string): string | undefined {
  return name === 'node' ? process.execPath : [`/usr/bin/${name}`, `/bin/${name}`].find((file) => existsSync(file))
}

export class BareHosts {
  readonly folder: string = mkdtempSync(path.join(tmpdir(), 'polycast-hosts-'))
  readonly sshCommand: string = path.join(this.folder, 'ssh')
  /** The fake `id` command prints this user, which is unique to the test, so that tests do not collide in /var/tmp. */
  readonly #user = this.folder.slice(-6)
  readonly rootName: string = `polycast-program-${this.#user}`

  constructor(t: TestContext) {
    const login = `exec env -i HOME="$PWD" PATH="$PWD/bin" TMPDIR="$PWD" SSH_CONNECTION='127.0.0.1 1 127.0.0.1 22' sh -c ". ./login; $2"`
    writeFileSync(this.sshCommand, `#!/bin/sh\nshift $(($# - 2)); cd "${this.folder}/$1's home" && ${login}`, { mode: 0o755 })
    const own = [this.folder, ...['/var/tmp', '/tmp', '/dev/shm'].map((base) => path.join(base, this.rootName))]
    t.after(() => own.forEach((folder) => rmSync(folder, { recursive: true, force: true, maxRetries: 3 })))
  }

  /** Adds a host, and returns its name. */
  add(name: string, { tools = [], fakes = {}, login = '', isBusyBox = false }: BareHost = {}): string {
    const scripts = { id: `echo ${this.#user}`, ...fakes }
    mkdirSync(this.at(name, 'bin'), { recursive: true })
    writeFileSync(this.at(name, 'login'), login)
    for (const [tool, script] of Object.entries(scripts)) writeFileSync(this.at(name, 'bin', tool), `#!/bin/sh\n${script}`, { mode: 0o755 })
    for (const tool of [...BASIC_TOOLS, ...tools].filter((one) => !(one in scripts)))
      symlinkSync(toolPath(isBusyBox && tool !== 'node' ? 'busybox' : tool)!, this.at(name, 'bin', tool))
    return name
  }

  /** A path in a host's home directory. The directory's name contains a quote and a space, so scripts have to quote it. */
  at(name: string, ...below: string[]): string {
    return path.join(this.folder, `${name}'s home`, ...below)
  }

  root(name: string): string {
    return this.at(name, '.cache', this.rootName)
  }

  /** The names in a host's cache, without their hashes. */
  cached(name: string): string[] {
    const names = existsSync(this.root(name)) ? readdirSync(this.root(name)) : []
    return names.map((one) => one.replace(/^[\da-f]{16}-.*/, 'version').replace(/[-.][\da-f]{16}/, '')).toSorted()
  }

  /** Delivers a small file with the installed `command`, by the relayed way. */
  async deliver(command: string, names: readonly string[], ...flags: string[]): Promise<void> {
    const ssh = ['--ssh', names.join(), '--ssh-command', this.sshCommand, '--ssh-cache', '.cache', '--ssh-way', 'relay']
    await runProgram(command, ['send', this.sshCommand, '--dest', 'got', ...ssh, ...flags], { env: { XDG_CACHE_HOME: this.folder } })
    for (const name of names) assert.deepEqual(readFileSync(this.at(name, 'got')), readFileSync(this.sshCommand))
  }
}

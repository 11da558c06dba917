/** A host that is a folder of this machine, with a shell and a choice of tools. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  chmodSync,
  chownSync,
} from 'node:fs'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { TestContext } from 'node:test'
import type { SendOrder } from '../../../../agent/deliveries/orders/order-requests.ts'
import { shellWord } from '../../../../core/lib/escaped-text.ts'
import { STATE_PREFIX } from '../../../shared/cache-layout.ts'
import { machineName } from '../../../shared/private-folder.ts'
import { RemoteShell } from '../../../shared/remote-shell.ts'
import { SendingPace } from '../../../shared/sending-pace.ts'
import { DirectDelivery, type DirectOrder, type DirectOutcome, type DirectWatch } from '../direct-delivery.ts'
import { DirectSource } from '../direct-source.ts'

/**
 * `bsd` has GNU's tools, but a `stat` and a `sha256` that take only BSD's flags. `least` has only those that the direct way needs, so it
 * lacks `stat`, `tar`, `gzip` and `head`.
 */
export type Tools = 'gnu' | 'busybox' | 'bsd' | 'least'

export interface LocalWish extends Partial<
  Pick<SendOrder, 'placing' | 'exclude' | 'createDirectories' | 'allow' | 'sources' | 'typedSource'>
> {
  readonly order?: Partial<DirectOrder>
  readonly watch?: Partial<DirectWatch>
}

export const NOBODY = 65_534
const LEAST = 'cat mkdir rmdir mv rm ln chmod chown chgrp ls touch readlink sync id uname dd df grep sleep'.split(' ')
const USUAL = [...LEAST, 'head', 'tar', 'gzip', 'sed', 'tail', 'setsid', 'split', 'cksum', 'xargs', 'cut', 'od']
/** By stat(1) of FreeBSD and macOS. */
const BSD_STAT = `[ "$1" = -f ] || exit 1
format=$(printf %s "$2" | sed 's/%Xp/%f/; s/%z/%s/; s/%l /%h /; s/%Fm/%.9Y/; s/%Fc/%.9Z/; s/%N/%n/'); shift 2
exec ${programOf('stat')} -c "$format" "$@"`

/** The reason to skip a test with these tools, if this machine lacks them. */
export function skipWithout(tools: Tools): string | false {
  if (!spawnSync('stat', ['--version'], { encoding: 'utf8' }).stdout?.includes('GNU')) return "NOT RUN: it needs GNU's tools"
  return tools === 'busybox' && programOf('busybox') === undefined && 'NOT RUN: busybox is not installed'
}

export class LocalHost {
  /** The login's home. Its name has a quote and a space. */
  readonly home: string
  /** A folder for sources. */
  readonly sources: string
  /** The shell of the last delivery. */
  shell: RemoteShell | undefined
  readonly #folder: string = realpathSync(mkdtempSync(join(tmpdir(), 'polycast-direct-')))
  readonly #uid: number

  /** Only root can give a `uid`. */
  constructor(t: TestContext, tools: Tools = 'gnu', uid: number = process.getuid!()) {
    this.home = join(this.#folder, "it's home")
    this.sources = join(this.#folder, 'sources')
    this.#uid = uid
    chmodSync(this.#folder, 0o755)
    for (const folder of [this.home, this.sources, join(this.#folder, 'bin')]) mkdirSync(folder)
    chownSync(this.home, uid, -1)
    t.after(() => {
      spawnSync('chmod', ['-R', 'u+rwx', this.#folder])
      rmSync(this.#folder, { recursive: true })
    })
    const names = {
      gnu: [...USUAL, 'stat', 'cp', 'sha256sum', 'b2sum'],
      busybox: [...USUAL, 'stat', 'sha256sum'],
      bsd: USUAL,
      least: [...LEAST, 'md5sum'],
    }
    for (const name of names[tools]) symlinkSync(programOf(tools === 'busybox' ? 'busybox' : name)!, join(this.#folder, 'bin', name))
    symlinkSync(programOf({ gnu: 'bash', busybox: 'busybox', bsd: 'sh', least: 'sh' }[tools])!, join(this.#folder, 'bin/sh'))
    if (tools !== 'bsd') return
    this.fake('stat', BSD_STAT)
    this.fake('sha256', `[ "$1" = -r ] || exit 1; shift; ${programOf('sha256sum')} "$@" | sed 's/  -$//; s/  / /'`)
  }

  /** The folder of the records, as the host's temporary agent has it. */
  get records(): string {
    return this.at('cache', `${STATE_PREFIX}${this.#uid}`, `${machineName()}.1/data/placed`)
  }

  at(...names: string[]): string {
    return join(this.home, ...names)
  }

  /** Replaces a tool by a script, in which `real` runs the tool itself. */
  fake(name: string, script: string): void {
    const path = join(this.#folder, 'bin', name)
    rmSync(path, { force: true })
    writeFileSync(path, `#!/bin/sh\nreal() { ${programOf(name)} "$@"; }\n${script}\n`, { mode: 0o755 })
  }

  /** Delivers a path below `sources` in a login of its own, and waits until that has ended. */
  async send(name: string, dest: string, { order, watch, ...wish }: LocalWish = {}): Promise<DirectOutcome> {
    const asUser = this.#uid === process.getuid!() ? '' : `setpriv --reuid ${this.#uid} --regid ${this.#uid} --clear-groups`
    const login = `exec ${asUser} env -i HOME=${shellWord(this.home)} PATH=${this.#folder}/bin sh`
    const shell = (this.shell = new RemoteShell(
      { name: 'web1', host: 'web1', user: undefined, port: undefined },
      `sh -c ${shellWord(login)}`,
    ))
    const [path, over] = [join(this.sources, name), new AbortController()]
    try {
      await shell.logIn()
      const source = await DirectSource.open({ source: path, selector: 'all', dest, ...wish }, statSync(path).isDirectory(), over.signal)
      const place = {
        dest,
        name: basename(path),
        createDirectories: wish.createDirectories === true,
        isForced: false,
        cacheFolder: 'cache',
      }
      const usual = {
        id: 'send-1',
        source,
        isDryRun: false,
        hook: undefined,
        isCleaning: false,
        hasTimeLimit: false,
        writer: { id: randomBytes(8).toString('hex'), name: 'ann@laptop' },
        pace: new SendingPace(0),
        signal: over.signal,
      }
      const nothing = async (): Promise<void> => undefined
      const idle = {
        prefersAgent: nothing,
        avoidsRace: async () => true,
        waitsFor: () => undefined,
        planned: nothing,
        sent: nothing,
        gzipLevel: () => 1,
        lessons: () => undefined,
        onKept: () => undefined,
        onPlaced: () => undefined,
      }
      return await new DirectDelivery(shell, { ...place, ...usual, ...order }, { ...idle, ...watch }).run()
    } finally {
      await shell.close()
      over.abort()
    }
  }
}

function programOf(name: string): string | undefined {
  return [`/usr/bin/${name}`, `/bin/${name}`].find((file) => existsSync(file))
}

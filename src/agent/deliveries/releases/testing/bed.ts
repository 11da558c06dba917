/** A destination for tests of releases. Contents are written by the real outputs; hooks only note their calls. */
import * as fs from 'node:fs'
import { join } from 'node:path'
import { DeliveredRecords } from '../../../../outputs/delivered.ts'
import { lockOwnerOf } from '../../../../outputs/locks/destination-lock.ts'
import { writeOutput } from '../../../../outputs/output.ts'
import type { PlacedFiles } from '../../../../outputs/placing.ts'
import { SampleHost, treeOf } from '../../../../outputs/testing/sample-source.ts'
import type { SampleSource } from '../../../../outputs/testing/sample-source.ts'
import { fail } from '../../../../system/errors.ts'
import type { HookCall, Hooks } from '../hooks.ts'
import { Releases } from '../releases.ts'
import type { WriteContent } from '../release-staging.ts'
import type { ReleaseOrder, ReleasePlace, Switched } from '../releases.ts'

/** A release whose file `version` holds its name. */
export function versionOf(version: string): SampleSource {
  return treeOf({ version, 'lib/same': 'always' })
}

/** Works in `directory`: the root is `root` in it, the destination `root/app`. A second bed there is the agent after a restart. */
export class Bed {
  readonly place: ReleasePlace
  readonly releases: Releases
  readonly calls: HookCall[] = []
  readonly warnings: string[] = []
  /** The hook `restart`; gives its exit code. By default it fails for versions that begin with "bad". */
  hook: (call: HookCall) => number | Promise<number> = ({ path }) => (versionIn(path).startsWith('bad') ? 1 : 0)
  readonly #host: SampleHost

  /** Beds with different names are members that share the destination. */
  constructor(directory: string, name: string = '', isLogin: boolean = false) {
    const root = join(directory, 'root')
    fs.mkdirSync(root, { recursive: true })
    this.place = { path: join(root, 'app'), roots: [root] }
    this.#host = new SampleHost(join(directory, `records${name}`))
    const hooks: Hooks = {
      check: (name) => {
        if (name !== 'restart') throw fail('hook-unknown', { name, known: 'restart' })
      },
      run: async (name, { directory: _directory, ...call }) => {
        this.calls.push(call)
        const exitCode = await this.hook(call)
        return { name, exitCode, output: call.action, durationMs: 1, problem: exitCode === 0 ? undefined : `exited with ${exitCode}` }
      },
    }
    const quiet = (): void => undefined
    const warn = (_fields: object, message: string): void => void this.warnings.push(message)
    this.releases = new Releases(
      { hooks, log: { debug: quiet, info: quiet, warn, error: warn }, writer: lockOwnerOf(name, directory), isLogin },
      new DeliveredRecords(join(directory, `records${name}`)),
    )
  }

  /** The order for a version; the delivery has the version's name unless `more` gives another. */
  order(version: string, more: Partial<ReleaseOrder> = {}): ReleaseOrder {
    return { deliveryId: version, contentId: versionOf(version).id, name: 'app', isTree: true, hook: 'restart', ...more }
  }

  /** Writes a source as the data plane would. */
  writer(source: SampleSource, { placing = {} }: Partial<ReleaseOrder> = {}): WriteContent {
    return async (path, { spared, similar = [] }) =>
      (await writeOutput(source, path, { overwrite: true, isRelease: true, roots: this.place.roots, placing, spared, similar }, this.#host))
        .files
  }

  stage(version: string, more: Partial<ReleaseOrder> = {}): Promise<{ path: string; files?: PlacedFiles }> {
    return this.releases.stage(this.place, this.order(version, more), this.writer(versionOf(version), more))
  }

  switchTo(version: string, more: Partial<ReleaseOrder> = {}): Promise<Switched> {
    return this.releases.switchTo(this.place, this.order(version, more))
  }

  async deliver(version: string, more: Partial<ReleaseOrder> = {}): Promise<Switched> {
    await this.stage(version, more)
    return this.switchTo(version, more)
  }

  undo(undoes: string, deliveryId: string = `undo ${undoes}`): Promise<Switched> {
    return this.releases.undo(this.place, { deliveryId, undoes, hook: 'restart' })
  }

  /** A path below the destination. */
  at(...names: string[]): string {
    return join(this.place.path, ...names)
  }

  folderOf(version: string): string {
    return this.at('releases', versionOf(version).id.slice(0, 12))
  }

  /** The version in use. */
  get current(): string {
    return versionIn(this.at('current'))
  }

  /** The versions below `releases`, sorted. */
  get kept(): string[] {
    return fs
      .readdirSync(this.at('releases'))
      .map((name) => versionIn(this.at('releases', name)))
      .toSorted()
  }
}

/** "none" where the folder has no version. */
export function versionIn(folder: string): string {
  const path = join(folder, 'version')
  return fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : 'none'
}

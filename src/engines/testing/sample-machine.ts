/** Machines for the tests of engines: files in a directory, and programs that only tell their version. */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { ENGINE_SETTINGS_DIRECTORY, type RegistrySettingsFile } from '../../core/lib/mirror/registry-settings.ts'
import { temporaryDirectory } from '../../outputs/testing/sample-source.ts'
import { Machine } from '../machine.ts'
import { setUp, type SetupOrder, type SetupReport } from '../setup.ts'

/** Files by their paths; `null` is a directory. */
export type Files = Readonly<Record<string, string | Uint8Array | null>>

export class SampleMachine extends Machine {
  readonly #versions: Readonly<Record<string, string>>

  constructor(root: string, versions: Readonly<Record<string, string>>, userConfig?: string) {
    super(root, userConfig)
    this.#versions = versions
  }

  /** Creates a machine. `versions` maps each of its programs to the output of `--version`. */
  static with(context: TestContext, versions: Readonly<Record<string, string>>, files: Files): SampleMachine {
    // The files are kept in memory, because each setup syncs many of them.
    const root = temporaryDirectory(context, fs.existsSync('/dev/shm') ? '/dev/shm' : undefined)
    fs.mkdirSync(join(root, 'var/lib'), { recursive: true })
    for (const name of Object.keys(versions)) put(root, `/usr/bin/${name}`, '')
    for (const [path, text] of Object.entries(files)) put(root, path, text)
    return new SampleMachine(root, versions)
  }

  override run(program: string): Promise<string | undefined> {
    return Promise.resolve(this.#versions[program.slice(program.lastIndexOf('/') + 1)])
  }

  /** All files and directories, with the modes of files. */
  tree(directory: string = this.root): Record<string, string> {
    const found: Record<string, string> = {}
    for (const name of fs.readdirSync(directory)) {
      const path = join(directory, name)
      const shown = path.slice(this.root.length)
      const look = fs.lstatSync(path)
      if (look.isSymbolicLink()) found[shown] = `-> ${fs.readlinkSync(path)}`
      else if (look.isDirectory()) Object.assign(found, { [shown]: 'directory' }, this.tree(path))
      else found[shown] = `${(look.mode & 0o7777).toString(8)} ${fs.readFileSync(path, 'latin1')}`
    }
    return found
  }

  file(path: string): string {
    return fs.readFileSync(join(this.root, path), 'latin1')
  }

  put(path: string, text: string | Uint8Array): void {
    put(this.root, path, text)
  }

  /** The settings that an engine has handed to the agent, without the digests of their inputs. */
  handed(engine: string): RegistrySettingsFile {
    const text = this.file(`${ENGINE_SETTINGS_DIRECTORY}/${engine}.json`)
    return JSON.parse(text, (key, value: unknown) => (key === 'inputs' ? undefined : value)) as RegistrySettingsFile
  }

  /** Runs setup with the defaults of the command, overridden by `order`. */
  setUp(order: Partial<SetupOrder> = {}): Promise<SetupReport> {
    return setUp(this, { runtime: 'auto', config: undefined, mirror: undefined, registries: [], isDryRun: false, isUndo: false, ...order })
  }
}

/** The files in `/proc` of a process. `more` has further ones, by their names. */
export function processFiles(pid: number, args: readonly string[], more: Readonly<Record<string, string>> = {}): Files {
  const files = Object.entries({ cmdline: `${args.join('\0')}\0`, ...more })
  return Object.fromEntries(files.map(([name, text]) => [`/proc/${pid}/${name}`, text]))
}

function put(root: string, path: string, text: string | Uint8Array | null): void {
  const file = join(root, path)
  if (text === null) fs.mkdirSync(file, { recursive: true })
  else {
    fs.mkdirSync(dirname(file), { recursive: true })
    fs.writeFileSync(file, text)
  }
}

/** The packages for this machine's processor in two versions. Each is built when a test first asks for it, without compression. */
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { buildDeb } from '../../../tools/packaging/deb.ts'
import { buildExecutable, type Dependencies, type Executable } from '../../../tools/packaging/executable.ts'
import { readJson } from '../../../tools/packaging/file-tree.ts'
import { imageBase } from '../../../tools/packaging/image-base.ts'
import { buildImage, writeArchive } from '../../../tools/packaging/image.ts'
import { stagePackage } from '../../../tools/packaging/npm-package.ts'
import { buildRpm } from '../../../tools/packaging/rpm.ts'
import { runProgram } from '../../../tools/packaging/run-program.ts'
import { ownArchitecture } from '../../../tools/packaging/runtime.ts'
import { WITHOUT_NODE_SITE } from './no-node-site.ts'
import { copyWith, ROOT, VERSION } from './versions.ts'

Object.assign(process.env, WITHOUT_NODE_SITE)

export class BuiltPackages {
  readonly #scratch = mkdtempSync(path.join(tmpdir(), 'polycast-packages-'))
  /** The folder of the finished packages. */
  readonly out: string = path.join(this.#scratch, 'out')
  readonly #output = { out: this.out, scratch: this.#scratch, isQuick: true }
  readonly #built = new Map<string, Promise<unknown>>()

  constructor() {
    mkdirSync(this.out)
  }

  staged(): Promise<string> {
    return this.#once('staged', (folder) => stagePackage(ROOT, folder).then(() => folder))
  }

  /** They are copied from this clone, which has the versions of the lock file. The test for the other processor has npm install them. */
  dependencies(): Promise<Dependencies> {
    return this.#once('dependencies', async (folder) => {
      const { packages } = await readJson<{ packages: Record<string, { dev?: boolean }> }>(path.join(ROOT, 'package-lock.json'))
      const isAtTop = (name: string): boolean => name.lastIndexOf('node_modules/') === 0 && existsSync(path.join(ROOT, name))
      const shipped = Object.keys(packages).filter((name) => isAtTop(name) && packages[name]!.dev !== true)
      mkdirSync(folder)
      await runProgram('cp', ['-R', '--parents', ...shipped, folder], { cwd: ROOT })
      return { folder, architecture: ownArchitecture() }
    })
  }

  /** It is called `polycast-VERSION`. */
  executable(version: string): Promise<Executable> {
    return this.#once(`executable-${version}`, async (folder) => {
      const staged = version === VERSION ? await this.staged() : await copyWith(await this.staged(), folder, { version })
      return buildExecutable(ROOT, staged, await this.dependencies(), path.join(this.out, `polycast-${version}`))
    })
  }

  deb(version: string): Promise<string> {
    return this.#once(`deb-${version}`, async () => buildDeb(ROOT, await this.executable(version), this.#output))
  }

  rpm(version: string): Promise<string> {
    return this.#once(`rpm-${version}`, async () => buildRpm(ROOT, await this.executable(version), this.#output))
  }

  /** The path of its archive. */
  image(version: string): Promise<string> {
    return this.#once(`image-${version}`, async () => {
      const base = await imageBase(ROOT, ownArchitecture(), true)
      return writeArchive([await buildImage(await this.executable(version), base, this.#output)], this.#output)
    })
  }

  remove(): void {
    rmSync(this.#scratch, { recursive: true, force: true })
  }

  #once<T>(name: string, build: (folder: string) => Promise<T>): Promise<T> {
    if (!this.#built.has(name)) this.#built.set(name, build(path.join(this.#scratch, name)))
    return this.#built.get(name) as Promise<T>
  }
}

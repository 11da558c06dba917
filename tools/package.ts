/** `npm run package`: builds the packages of this version into a folder. docs/operating/install.md tells how each is used. */
import { mkdir, mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { isCommand } from './checks/programs.ts'
import { packChart } from './packaging/chart.ts'
import { buildDeb, type Output } from './packaging/deb.ts'
import { buildExecutable, installDependencies } from './packaging/executable.ts'
import { readJson } from './packaging/file-tree.ts'
import { imageBase } from './packaging/image-base.ts'
import { buildImage, writeArchive, type Image } from './packaging/image.ts'
import { writeInstaller, writeSums } from './packaging/installer.ts'
import { packTarball, stagePackage, tagRelease, type Manifest } from './packaging/npm-package.ts'
import { buildRpm } from './packaging/rpm.ts'
import { ARCHITECTURES, runtimeFor, type Architecture } from './packaging/runtime.ts'

const ROOT = path.join(import.meta.dirname, '../..')
const KINDS_WITH_NODE = ['executable', 'deb', 'rpm', 'image']
const DEFAULT_KINDS = ['npm', ...KINDS_WITH_NODE, 'chart']
const USAGE = `Usage: npm run package -- [KIND …] [--arch x64|arm64] [--out DIR] [--download-url URL] [--quick]
  KIND            ${DEFAULT_KINDS.join(', ')} (the default is all), or tag: a git tag that npm can install
  --arch          one processor only; the default is both
  --out           the default is packages/
  --download-url  the http(s) address at which that folder will be, for install.sh; the default is the script's own folder
  --quick         no compression, and the image's libraries of an earlier run: for trying out
`
const OPTIONS = {
  arch: { type: 'string', multiple: true },
  out: { type: 'string' },
  'download-url': { type: 'string' },
  quick: { type: 'boolean' },
} as const

interface Wanted extends Output {
  readonly kinds: readonly string[]
  readonly architectures: readonly Architecture[]
  /** Empty if the packages are not going to be served. */
  readonly downloadUrl: string
}

async function main(): Promise<number> {
  const given = readArguments()
  if (given === undefined) {
    process.stderr.write(USAGE)
    return 2
  }
  const scratch = await mkdtemp(path.join(tmpdir(), 'polycast-package-'))
  try {
    await mkdir(given.out, { recursive: true })
    for await (const file of build({ ...given, scratch }))
      console.log(`${((await stat(file)).size / 1e6).toFixed(1).padStart(6)} MB  ${file}`)
    await writeSums(given.out)
    return 0
  } catch (error) {
    process.stderr.write(`polycast: ${error instanceof Error ? error.message : String(error)}\n`)
    return 1
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

/** Undefined if the arguments are not understood. */
function readArguments(): Omit<Wanted, 'scratch'> | undefined {
  try {
    const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true })
    const architectures = values.arch ?? Object.keys(ARCHITECTURES)
    if (!architectures.every((name): name is Architecture => Object.hasOwn(ARCHITECTURES, name))) return undefined
    if (!positionals.every((kind) => [...DEFAULT_KINDS, 'tag'].includes(kind))) return undefined
    const { out = path.join(ROOT, 'packages'), 'download-url': downloadUrl, quick: isQuick = false } = values
    if (downloadUrl !== undefined && !/^https?:\/\/\S+$/.test(downloadUrl)) return undefined
    const kinds = positionals.length > 0 ? positionals : defaultKinds()
    return { kinds, architectures, out: path.resolve(out), downloadUrl: downloadUrl ?? '', isQuick }
  } catch {
    return undefined // An unknown flag, or one without its value.
  }
}

/** Few Debian machines have rpmbuild. Unless the rpm is asked for by name, they build the other packages without it. */
function defaultKinds(): string[] {
  if (isCommand('rpmbuild')) return DEFAULT_KINDS
  console.log('The rpm is left out, because rpmbuild is not installed.')
  return DEFAULT_KINDS.filter((kind) => kind !== 'rpm')
}

/** Yields the path of each package when it is written. */
async function* build(wanted: Wanted): AsyncGenerator<string> {
  const { kinds, out, scratch } = wanted
  const staged = path.join(scratch, 'package')
  await stagePackage(ROOT, staged)
  const { version } = await readJson<Manifest>(path.join(staged, 'package.json'))
  if (kinds.includes('npm')) yield await packTarball(staged, out)
  if (kinds.includes('tag')) console.log(`To publish the tag: git push origin ${await tagRelease(staged, ROOT, scratch)}`)
  if (kinds.includes('chart')) yield await packChart(ROOT, version, out)
  if (!kinds.some((kind) => KINDS_WITH_NODE.includes(kind))) return
  const images: Image[] = []
  for (const architecture of wanted.architectures) {
    const runtime = runtimeFor(ROOT, architecture)
    const dependencies = installDependencies(ROOT, path.join(scratch, architecture), architecture)
    // If one download fails, the other must end before the scratch folder is removed.
    await Promise.allSettled([runtime, dependencies])
    console.log((await runtime).origin)
    const file = path.join(kinds.includes('executable') ? out : scratch, `polycast-${version}-linux-${architecture}`)
    const executable = await buildExecutable(ROOT, staged, await dependencies, file)
    if (kinds.includes('executable')) yield file
    if (kinds.includes('deb')) yield await buildDeb(ROOT, executable, wanted)
    if (kinds.includes('rpm')) yield await buildRpm(ROOT, executable, wanted)
    if (!kinds.includes('image')) continue
    const image = await buildImage(executable, await imageBase(ROOT, architecture, wanted.isQuick), wanted)
    images.push(image)
    yield await writeArchive([image], wanted)
  }
  if (images.length > 1) yield await writeArchive([images[0]!, ...images.slice(1)], wanted)
  if (kinds.includes('executable')) yield await writeInstaller(ROOT, version, wanted.downloadUrl, out)
}

process.exitCode = await main()

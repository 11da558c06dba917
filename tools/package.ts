/** `npm run package`: builds the packages of this version into a folder. docs/operating/install.md tells how each is used. */
import { createHash } from 'node:crypto'
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { buildDeb, type Output } from './packaging/deb.ts'
import { buildExecutable, installDependencies } from './packaging/executable.ts'
import { readJson } from './packaging/file-tree.ts'
import { imageBase } from './packaging/image-base.ts'
import { buildImage, writeArchive, type Image } from './packaging/image.ts'
import { packTarball, stagePackage, tagRelease, type Manifest } from './packaging/npm-package.ts'
import { ARCHITECTURES, type Architecture } from './packaging/runtime.ts'

const ROOT = path.join(import.meta.dirname, '../..')
const DEFAULT_KINDS = ['npm', 'executable', 'deb', 'image']
const USAGE = `Usage: npm run package -- [KIND …] [--arch x64|arm64] [--out DIR] [--quick]
  KIND     ${DEFAULT_KINDS.join(', ')} (the default is all four), or tag: a git tag that npm can install
  --arch   one processor only; the default is both
  --out    the default is packages/
  --quick  no compression, and the image's libraries of an earlier run: for trying out
`

interface Wanted extends Output {
  readonly kinds: readonly string[]
  readonly architectures: readonly Architecture[]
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
    const options = { arch: { type: 'string', multiple: true }, out: { type: 'string' }, quick: { type: 'boolean' } } as const
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    const architectures = values.arch ?? Object.keys(ARCHITECTURES)
    if (!architectures.every((name): name is Architecture => Object.hasOwn(ARCHITECTURES, name))) return undefined
    if (!positionals.every((kind) => [...DEFAULT_KINDS, 'tag'].includes(kind))) return undefined
    const kinds = positionals.length > 0 ? positionals : DEFAULT_KINDS
    return { kinds, architectures, out: path.resolve(values.out ?? path.join(ROOT, 'packages')), isQuick: values.quick === true }
  } catch {
    return undefined // An unknown flag, or one without its value.
  }
}

/** Yields the path of each package when it is written. */
async function* build(wanted: Wanted): AsyncGenerator<string> {
  const { kinds, out, scratch } = wanted
  const staged = path.join(scratch, 'package')
  await stagePackage(ROOT, staged)
  const { version } = await readJson<Manifest>(path.join(staged, 'package.json'))
  if (kinds.includes('npm')) yield await packTarball(staged, out)
  if (kinds.includes('tag')) console.log(`To publish the tag: git push origin ${await tagRelease(staged, ROOT, scratch)}`)
  if (kinds.every((kind) => kind === 'npm' || kind === 'tag')) return
  const images: Image[] = []
  for (const architecture of wanted.architectures) {
    const dependencies = await installDependencies(ROOT, path.join(scratch, architecture), architecture)
    const file = path.join(kinds.includes('executable') ? out : scratch, `polycast-${version}-linux-${architecture}`)
    const executable = await buildExecutable(ROOT, staged, dependencies, file)
    if (kinds.includes('executable')) yield file
    if (kinds.includes('deb')) yield await buildDeb(ROOT, executable, wanted)
    if (!kinds.includes('image')) continue
    const image = await buildImage(executable, await imageBase(ROOT, architecture, wanted.isQuick), wanted)
    images.push(image)
    yield await writeArchive([image], wanted)
  }
  if (images.length > 1) yield await writeArchive([images[0]!, ...images.slice(1)], wanted)
}

/** Writes the file that `sha256sum --check` reads. */
async function writeSums(out: string): Promise<void> {
  let sums = ''
  for (const name of (await readdir(out)).filter((file) => /^polycast[-_]\d/.test(file)).toSorted()) {
    const hash = createHash('sha256').update(await readFile(path.join(out, name)))
    sums += `${hash.digest('hex')}  ${name}\n`
  }
  await writeFile(path.join(out, 'SHA256SUMS'), sums)
}

process.exitCode = await main()

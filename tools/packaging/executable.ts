/**
 * One executable: Node, with the npm package and its dependencies as the assets of a single executable application. loader.cts runs them
 * from there. Node makes the same blob for both processors, so one machine builds both executables.
 */
import { chmod, copyFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fetchPinned } from '#src/ssh/operator/program/pinned-packages.js'
import { withNote } from './elf-note.ts'
import { filesBelow, putFile, readJson } from './file-tree.ts'
import type { Manifest } from './npm-package.ts'
import { runProgram } from './run-program.ts'
import { ownArchitecture, runtimeFor, type Architecture } from './runtime.ts'

/** A built executable, and what the deb and the image install beside it. */
export interface Executable {
  readonly file: string
  readonly architecture: Architecture
  readonly manifest: Manifest
  /** Paths of the native addons that it carries. */
  readonly addons: readonly string[]
  /** The licences of all that it carries. */
  readonly licences: string
}

/** The dependencies for one processor, installed in `folder`/node_modules. */
export interface Dependencies {
  readonly folder: string
  readonly architecture: Architecture
}

/** The path below which the carried files appear at run time. loader.cts has the same constant. */
const CARRIED_ROOT = '/proc/self/exe'
/** Node looks for its application only if the last character of this text in its binary is 1. */
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2:0'

/** Installs the versions of the lock file, without those for development. */
export async function installDependencies(root: string, folder: string, architecture: Architecture): Promise<Dependencies> {
  await mkdir(folder, { recursive: true })
  for (const name of ['package.json', 'package-lock.json']) await copyFile(path.join(root, name), path.join(folder, name))
  const platform = ['--os=linux', `--cpu=${architecture}`, '--libc=glibc', '--omit=dev', '--include=optional']
  await runProgram('npm', ['ci', ...platform, '--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'], { cwd: folder })
  if (architecture === 'arm64') await installArm64Blake3(folder)
  return { folder, architecture }
}

/** The registry had no arm64 binary for the lock file's version of the BLAKE3 binding, so an older, pinned one is installed. */
async function installArm64Blake3(folder: string): Promise<void> {
  const name = '@napi-rs/blake-hash-linux-arm64-gnu'
  for (const [file, content] of await fetchPinned(name, { scratch: folder, wanted: /./ }))
    await putFile(path.join(folder, 'node_modules', name, file), content)
}

/** Writes the executable of a staged package to `file`. */
export async function buildExecutable(root: string, staged: string, dependencies: Dependencies, file: string): Promise<Executable> {
  const { folder, architecture } = dependencies
  const own = (await filesBelow(staged)).filter(
    (name) => /^(?:dist\/|deploy\/|package\.json$)/.test(name) && !/\.(?:d\.ts|map)$/.test(name),
  )
  const installed = (await filesBelow(folder)).filter((name) => name.startsWith('node_modules/'))
  const needed = installed.filter(
    (name) => /\.(?:[cm]?js|json|node)$/.test(name) && !/musl|\/(?:test|benchmarks?|examples?|dist-es)\//.test(name),
  )
  const addons = needed.filter((name) => name.endsWith('.node')).map((name) => path.join(folder, name))
  // npm skips an optional package that it cannot fetch, and says nothing.
  for (const addon of ['blake', 'koffi'])
    if (!addons.some((name) => path.basename(name).startsWith(addon))) throw new Error(`npm installed no ${addon} for ${architecture}`)
  const blob = await buildBlob(root, folder, [
    ...own.map((name) => [`${CARRIED_ROOT}/${name}`, path.join(staged, name)] as const),
    ...needed.map((name) => [`${CARRIED_ROOT}/${name}`, path.join(folder, name)] as const),
  ])
  const runtime = await runtimeFor(root, architecture)
  const node = await readFile(runtime.binary)
  node.write('1', node.indexOf(FUSE) + FUSE.length - 1)
  await writeFile(file, withNote(node, 'NODE_SEA_BLOB', blob))
  await chmod(file, 0o755)
  const licences = await joinLicences([
    ['Polycast', path.join(staged, 'LICENSE')],
    ["The dashboard's libraries", path.join(staged, 'dist/dashboard/page/licenses.md')],
    ['Node.js', runtime.licence],
    ...installed
      .filter((name) => /\/licen[cs]e[^/]*$/i.test(name))
      .map((name) => [path.dirname(name).replace('node_modules/', ''), path.join(folder, name)] as const),
  ])
  return { file, architecture, manifest: await readJson(path.join(staged, 'package.json')), addons, licences }
}

/** Lays the executable, its addons and its licences into the root of a file system. */
export async function installExecutable({ file, addons, licences }: Executable, root: string): Promise<void> {
  await putFile(path.join(root, 'usr/bin/polycast'), await readFile(file), 0o755)
  for (const addon of addons) await putFile(path.join(root, 'usr/lib/polycast', path.basename(addon)), await readFile(addon))
  await putFile(path.join(root, 'usr/share/doc/polycast/copyright'), licences)
}

async function buildBlob(root: string, scratch: string, assets: readonly (readonly [key: string, file: string])[]): Promise<Buffer> {
  const [main, output, settings] = ['loader.cjs', 'application.blob', 'application.json']
  await copyFile(path.join(import.meta.dirname, main), path.join(scratch, main))
  await writeFile(
    path.join(scratch, settings),
    JSON.stringify({
      main,
      output,
      assets: { loader: main, ...Object.fromEntries(assets) },
      disableExperimentalSEAWarning: true,
      // NODE_OPTIONS on a machine is meant for its Node programs, and users do not expect it to affect Polycast.
      execArgvExtension: 'none',
    }),
  )
  const { binary } = await runtimeFor(root, ownArchitecture())
  await runProgram(binary, ['--experimental-sea-config', settings], { cwd: scratch })
  return readFile(path.join(scratch, output))
}

async function joinLicences(licences: readonly (readonly [name: string, file: string])[]): Promise<string> {
  const texts = await Promise.all(licences.map(async ([name, file]) => `== ${name} ==\n\n${(await readFile(file, 'utf8')).trim()}\n`))
  return texts.join('\n')
}

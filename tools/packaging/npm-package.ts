/**
 * The npm package, as a folder, a tarball and a git tag. All other packages are made from that folder.
 *
 * The package has no scripts. npm rebuilds a git dependency that has `build` or `prepare`, and in a global installation that leaves a dead
 * link instead of the command (npm/cli#8440).
 */
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import ignore from 'ignore'
import { filesBelow, putFile, readJson } from './file-tree.ts'
import { runProgram } from './run-program.ts'

/** The fields of package.json that packages are named and described by. */
export interface Manifest {
  readonly version: string
  readonly description: string
  readonly license: string
  readonly bin: { readonly polycast: string }
}

/** Files of editors and other tools, which npm leaves out too. */
const LITTER = ['.*', '*.orig']
const RELATIVE_LINK = /!?\[([^[\]]*)\]\(([^):#\s]+)(?:#[^)\s]*)?\)/g

/**
 * The files that package.json says to ship, without the compiler's leftovers of deleted sources. Relative to `root`, and sorted.
 * `npm pack --dry-run` needs ten seconds and more for the same list. test/packages/npm-ways.test.ts compares the two.
 */
export async function shippedFiles(root: string): Promise<string[]> {
  const { files: rules } = await readJson<{ files: string[] }>(path.join(root, 'package.json'))
  const below = async (name: string): Promise<string[]> =>
    statSync(path.join(root, name)).isFile() ? [name] : (await filesBelow(path.join(root, name))).map((file) => path.join(name, file))
  const listed = await Promise.all(['package.json', ...rules.filter((rule) => !rule.startsWith('!'))].map(below))
  const leftOut = ignore({ ignoreCase: false }).add([...LITTER, ...rules.flatMap((rule) => (rule.startsWith('!') ? rule.slice(1) : []))])
  const isLeftOver = (file: string): boolean => {
    // The dashboard's page is bundled: its files have no source of the same name.
    const [, module] = /^dist\/(?!dashboard\/page\/)(.*)\.(?:js|js\.map|d\.ts)$/.exec(file) ?? []
    return module !== undefined && !existsSync(path.join(root, 'src', `${module}.ts`))
  }
  return leftOut.filter(listed.flat().toSorted()).filter((file) => !isLeftOver(file))
}

/** Copies the package from a built clone into `folder`. */
export async function stagePackage(root: string, folder: string): Promise<void> {
  const manifest = await readJson<Manifest>(path.join(root, 'package.json'))
  const files = await shippedFiles(root)
  // For thousands of small files, synchronous calls take a small part of the CPU.
  for (const file of files) {
    const copy = path.join(folder, file)
    mkdirSync(path.dirname(copy), { recursive: true })
    if (file.endsWith('.md') && !file.startsWith('dist/')) writeFileSync(copy, shippedPage(root, file, files))
    else copyFileSync(path.join(root, file), copy)
    chmodSync(copy, file === path.normalize(manifest.bin.polycast) ? 0o755 : 0o644)
  }
  // The folder has only the files to ship. With `files`, npm would match each against all rules, also in an installation from a tag.
  const shipped = { ...manifest, files: undefined, scripts: undefined, devDependencies: undefined }
  await putFile(path.join(folder, 'package.json'), `${JSON.stringify(shipped, undefined, 2)}\n`)
}

/** A page of the manual as it is shipped. A link to a file that is not among `files` becomes text with that file's path. */
export function shippedPage(root: string, page: string, files: readonly string[]): string {
  return readFileSync(path.join(root, page), 'utf8').replaceAll(RELATIVE_LINK, (link, text: string, target: string) => {
    const file = path.join(path.dirname(page), target).replace(/\/$/, '')
    const isShipped = files.some((one) => one === file || one.startsWith(`${file}/`))
    return isShipped || !existsSync(path.join(root, file)) ? link : `${text} (\`${file}\` in the repository)`
  })
}

/** Packs a staged package into the folder `out`, and returns the tarball's path. */
export async function packTarball(staged: string, out: string): Promise<string> {
  return path.join(out, (await runProgram('npm', ['pack', '--silent', '--pack-destination', out], { cwd: staged })).trim())
}

/**
 * Commits a staged package on top of the repository's HEAD, and tags that commit `vVERSION`. No branch, index or working file changes.
 * If `vVERSION` already marks the sources of a release, the tag is `npm-vVERSION`. Returns the tag. Rejects if the tag exists.
 */
export async function tagRelease(staged: string, repository: string, scratch: string): Promise<string> {
  const { version } = await readJson<Manifest>(path.join(staged, 'package.json'))
  const gitFolder = (await runProgram('git', ['rev-parse', '--absolute-git-dir'], { cwd: repository })).trim()
  const env = { GIT_DIR: gitFolder, GIT_WORK_TREE: staged, GIT_INDEX_FILE: path.join(scratch, `index-${version}`) }
  const git = async (...args: string[]): Promise<string> => (await runProgram('git', args, { cwd: staged, env })).trim()
  await git('add', '--all', '--force')
  const message = `Polycast ${version}, built`
  const commit = await git('commit-tree', await git('write-tree'), '-p', 'HEAD', '-m', message)
  const subject = await git('tag', '--list', '--format=%(refname) %(subject)', `v${version}`)
  const tag = subject === '' || subject.endsWith(message) ? `v${version}` : `npm-v${version}`
  await git('tag', '-m', message, tag, commit)
  return tag
}

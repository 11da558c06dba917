/** The Debian package: the executable and the files of deploy/debian, packed by dpkg-deb alone. */
import { createHash } from 'node:crypto'
import { readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import type { Executable } from './executable.ts'
import { filesBelow, putFile } from './file-tree.ts'
import { runProgram } from './run-program.ts'
import { ARCHITECTURES } from './runtime.ts'
import { CONFIGURATION, layOutSystem, systemVersion, withSharedSteps } from './system-package.ts'

/** Where the packages go, and how they are compressed. */
export interface Output {
  readonly out: string
  /** An empty folder for intermediate files. */
  readonly scratch: string
  /** Compress as little as possible: for tests. */
  readonly isQuick: boolean
}

const FOLDERS = { units: 'lib/systemd/system', zshCompletions: 'usr/share/zsh/vendor-completions' }
const SCRIPTS = ['postinst', 'prerm', 'postrm']

/** Builds the package, and returns its path. */
export async function buildDeb(root: string, executable: Executable, { out, scratch, isQuick }: Output): Promise<string> {
  const tree = path.join(scratch, 'deb')
  await layOutSystem(root, executable, tree, FOLDERS)
  let sums = ''
  let installedKiB = 0
  for (const name of await filesBelow(tree)) {
    const bytes = await readFile(path.join(tree, name))
    installedKiB += Math.ceil(bytes.length / 1024)
    if (name !== CONFIGURATION) sums += `${createHash('md5').update(bytes).digest('hex')}  ${name}\n`
  }
  const { version } = executable.manifest
  const architecture = ARCHITECTURES[executable.architecture]
  const fields = `Version: ${systemVersion(version)}\nArchitecture: ${architecture}\nInstalled-Size: ${installedKiB}\n`
  await putFile(path.join(tree, 'DEBIAN/control'), (await readFile(path.join(root, 'deploy/debian/control'), 'utf8')) + fields)
  await putFile(path.join(tree, 'DEBIAN/conffiles'), `/${CONFIGURATION}\n`)
  await putFile(path.join(tree, 'DEBIAN/md5sums'), sums)
  for (const name of SCRIPTS) await putFile(path.join(tree, 'DEBIAN', name), await withSharedSteps(root, `deploy/debian/${name}`), 0o755)
  await runProgram('chmod', ['-R', 'u=rwX,go=rX,a-s', path.join(tree, 'DEBIAN')])
  const file = path.join(out, `polycast_${version}_${architecture}.deb`)
  await runProgram('dpkg-deb', ['--root-owner-group', isQuick ? '-Znone' : '-Zxz', '--build', tree, file])
  await rm(tree, { recursive: true })
  return file
}

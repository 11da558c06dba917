/** The two files that make a folder of packages installable: install.sh, and the SHA256SUMS that it checks against. */
import { hash } from 'node:crypto'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { putFile } from './file-tree.ts'

/** Writes install.sh for one version into `out`, and returns its path. With an empty `downloadUrl` it installs from its own folder. */
export async function writeInstaller(root: string, version: string, downloadUrl: string, out: string): Promise<string> {
  let script = await readFile(path.join(root, 'deploy/install.sh'), 'utf8')
  for (const [name, value] of Object.entries({ RELEASE_URL: downloadUrl, RELEASE_VERSION: version }))
    script = script.replace(`${name}=''`, () => `${name}='${value.replaceAll("'", "'\\''")}'`)
  const file = path.join(out, 'install.sh')
  await putFile(file, script, 0o755)
  return file
}

/** Writes the file that `sha256sum --check` reads, for all packages in `out`. */
export async function writeSums(out: string): Promise<void> {
  let sums = ''
  for (const name of (await readdir(out)).filter((file) => /^polycast[-_]\d|^install\.sh$/.test(file)).toSorted())
    sums += `${hash('sha256', await readFile(path.join(out, name)))}  ${name}\n`
  await writeFile(path.join(out, 'SHA256SUMS'), sums)
}

/** The package of this build, and the same with a higher version to upgrade to. */
import { linkSync, mkdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { filesBelow, putFile, readJson } from '../../../tools/packaging/file-tree.ts'
import type { Manifest } from '../../../tools/packaging/npm-package.ts'

export const ROOT: string = path.join(import.meta.dirname, '../../../..')
export const VERSION: string = (JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Manifest).version
export const NEXT_VERSION: string = `${parseInt(VERSION, 10) + 1}.0.0`

/**
 * Copies a staged package to `folder`, with changes in its package.json. `filter` gets the relative path of each other file.
 * Those are hard links, so they must not be written to.
 */
export async function copyWith(
  staged: string,
  folder: string,
  changes: Partial<Manifest> & { dependencies?: object },
  filter: (file: string) => boolean = () => true,
): Promise<string> {
  for (const file of (await filesBelow(staged)).filter((name) => name !== 'package.json' && filter(name))) {
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
    linkSync(path.join(staged, file), path.join(folder, file))
  }
  const manifest = await readJson<Manifest>(path.join(staged, 'package.json'))
  await putFile(path.join(folder, 'package.json'), JSON.stringify({ ...manifest, ...changes }))
  return folder
}

/**
 * Copies only the bundled command of a staged package, and keeps only the addons among its dependencies. The whole package has thousands
 * of files, and takes minutes to install.
 */
export async function smallCopy(staged: string, folder: string, version: string): Promise<string> {
  const all = await readJson<{ dependencies: object }>(path.join(staged, 'package.json'))
  const dependencies = Object.fromEntries(Object.entries(all.dependencies).filter(([name]) => name.startsWith('@napi-rs/')))
  const isOfCommand = (file: string): boolean => !/^(?:dist\/(?!bundle|dashboard)|docs\/(?!reference\/polycast\.1))/.test(file)
  return copyWith(staged, folder, { version, dependencies }, isOfCommand)
}

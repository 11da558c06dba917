/** The package of this build, and the same with a higher version to upgrade to. */
import { readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import path from 'node:path'
import { putFile, readJson } from '../../../tools/packaging/file-tree.ts'
import type { Manifest } from '../../../tools/packaging/npm-package.ts'

export const ROOT: string = path.join(import.meta.dirname, '../../../..')
export const VERSION: string = (JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Manifest).version
export const NEXT_VERSION: string = `${parseInt(VERSION, 10) + 1}.0.0`

/** Copies a staged package to `folder`, with changes in its package.json. `filter` gets the path of each file and folder. */
export async function copyWith(
  staged: string,
  folder: string,
  changes: Partial<Manifest> & { dependencies?: object },
  filter: (file: string) => boolean = () => true,
): Promise<string> {
  await cp(staged, folder, { recursive: true, filter })
  const file = path.join(folder, 'package.json')
  await putFile(file, JSON.stringify({ ...(await readJson<Manifest>(file)), ...changes }))
  return folder
}

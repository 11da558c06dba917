/** Refuses a `--shared` path that would share nothing, because the source has the meant one under another spelling. */
import { basename, join } from 'node:path'
import { absolutePath, isThere } from '../arguments/exact-paths.ts'
import { failure } from '../client/failure.ts'

/** `source` is as it was typed. A URL or a content has no entries here, so it passes. Errors: usage. */
export async function refuseMisreadShares(source: string, shared: readonly string[]): Promise<void> {
  const top = await absolutePath(source, 'send')
  const has = (path: string): Promise<boolean> => isThere(join(top, path))
  for (const path of shared) {
    const [, first, rest] = /^(?:\.\/)?([^/]+)\/+([^/].*)/s.exec(path) ?? []
    if (first !== undefined && [basename(top), 'shared', 'current'].includes(first) && !(await has(first)) && (await has(rest!)))
      throw await failure('usage', { reason: `--shared ${path} would share nothing, because paths begin inside the source. Write ${rest}` })
    const words = path.split(/\s*[\s;:|]\s*/).filter(Boolean)
    if (words.length > 1 && !(await has(path)) && (await Promise.all(words.map(has))).includes(true))
      throw await failure('usage', { reason: `--shared takes one path. Repeat it: --shared ${words.join(' --shared ')}` })
  }
}

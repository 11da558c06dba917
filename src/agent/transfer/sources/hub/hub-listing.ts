/**
 * Lists the chosen files of an `hf://` source at one commit, and proves that the caller may read them. The proof is needed because
 * everybody may list a gated repository, and the files may then come from the cluster instead of the hub.
 *
 * Git cannot hold a path that leads out of its directory. So a listing with such a path is refused whole, unlike a listing from S3.
 */
import { sortTree, tryEncodeTree, type TreeEntry } from '../../../../core/content/tree.ts'
import { fail } from '../../../../system/errors.ts'
import { MAX_RULES_CHARACTERS } from '../../../../outputs/source-choice.ts'
import { ruleFor } from '../s3/archived.ts'
import type { ListedObject } from '../s3/bucket-listing.ts'
import { DIRECTORY_MODE, FILE_MODE, MAX_KEYS_BYTES, MAX_PREFIX_ENTRIES, parentOf, problemOf, type PrefixTree } from '../s3/prefix-tree.ts'
import { chooserOf } from './file-patterns.ts'
import { quoted, type HubApi, type HubEntry } from './hub-api.ts'
import { showHubLocation, type HubSource } from './hub-url.ts'

/** The tree is empty if the source is one file. The key of a file is its path in the repository, and its ETag is its digest. */
export interface HubListing extends PrefixTree {
  readonly commit: string
}

/** Errors: hub-…, source-…, usage, cancelled. */
export async function listHub(api: HubApi, source: HubSource): Promise<HubListing> {
  const { commit, isGated } = await api.resolve()
  const { file, below } = await find(api, source, commit)
  const prefix = source.path.replace(/[^/]$/, '$&/')
  const isChosen = chooserOf(source.include, source.exclude)
  const chosen = file === undefined ? below.filter(({ path }) => isChosen(path.slice(prefix.length))) : [file]
  if (file !== undefined && source.include.length + source.exclude.length > 0)
    throw fail('usage', { reason: `--include and --exclude choose among the files of a folder, and ${showHubLocation(source)} is a file.` })
  if (chosen.length === 0 && !source.allowsEmpty) throw nothingChosen(source, below, prefix)
  // Some files of a gated repository are public, such as its README.md. So one file proves access only to itself.
  if (isGated && chosen.length !== 1) await api.requireAccess()
  if (chosen.length > 0) await api.requireFile(commit, chosen.reduce((a, b) => (b.bytes > a.bytes ? b : a)).path)
  const objects = chosen.map(({ path, bytes, digest }): ListedObject => {
    if (digest === undefined) throw api.failed(`its listing has no hash for ${quoted(path)}, so the file cannot be checked`)
    return { key: path, bytes, etag: digest, modifiedAt: 0 }
  })
  if (file !== undefined) return { commit, tree: new Uint8Array(0), files: objects, warnings: [], rules: [] }
  const folders = foldersOf(objects.map(({ key }) => key.slice(prefix.length)))
  if (folders === undefined) throw tooMany(api)
  const sorted = sortTree<TreeEntry & { readonly object?: ListedObject }>([
    ...[...folders].map((path) => ({ kind: 'directory', path, mode: DIRECTORY_MODE, bytes: 0 }) as const),
    ...objects.map(
      (object) => ({ kind: 'file', path: object.key.slice(prefix.length), mode: FILE_MODE, bytes: object.bytes, object }) as const,
    ),
  ])
  const tree = tryEncodeTree(sorted)
  if (typeof tree === 'string') throw api.failed(`its listing cannot be a directory: ${quoted(tree)}`)
  const taken = new Set(chosen)
  const others = below.flatMap((entry) => (taken.has(entry) ? [] : entry.path.slice(prefix.length)))
  return { commit, tree, files: sorted.flatMap(({ object }) => object ?? []), ...sparing(others, folders, source.exclude) }
}

/** Finds the file that the source's path names. If the path is a folder, it finds the files below it. */
async function find(api: HubApi, source: HubSource, commit: string): Promise<{ readonly file?: HubEntry; readonly below: HubEntry[] }> {
  const folder = source.path.replace(/\/$/, '')
  const below: HubEntry[] = []
  let [entries, pathsBytes] = [0, 0]
  for await (const entry of api.list(commit, folder, true)) {
    pathsBytes += Buffer.byteLength(entry.path)
    if (++entries > MAX_PREFIX_ENTRIES || pathsBytes > MAX_KEYS_BYTES) throw tooMany(api)
    if (entry.path === folder) continue
    const problem = problemIn(entry.path, folder)
    if (problem !== undefined) throw api.failed(`its listing has the path ${quoted(entry.path)}, and ${problem}`)
    if (!entry.isFolder) below.push(entry)
  }
  if (below.length > 0 || folder === '') return { below }
  if (folder === source.path)
    for await (const entry of api.list(commit, parentOf(folder), false))
      if (entry.path === folder && !entry.isFolder) return { file: entry, below }
  const reason = `the commit ${commit} has no such ${folder === source.path ? 'file or folder' : 'folder'}`
  throw fail('hub-not-found', { url: showHubLocation(source), reason, hint: 'Write the path as it is, without percent-encoding.' })
}

function problemIn(path: string, folder: string): string | undefined {
  if (folder !== '' && !path.startsWith(`${folder}/`)) return 'that is not below the folder'
  if (/(?:^|\/)\.git(?:\/|$)/i.test(path)) return 'Git keeps the name ".git" for itself'
  return /\p{Surrogate}/u.test(path) ? 'that is not valid Unicode' : problemOf(path)
}

/** All folders above these paths. Undefined if they are too many. */
function foldersOf(paths: readonly string[]): Set<string> | undefined {
  const folders = new Set<string>()
  let characters = 0
  for (const path of paths)
    for (let folder = parentOf(path); folder !== '' && !folders.has(folder); folder = parentOf(folder)) {
      characters += folder.length
      if (folders.add(folder).size > MAX_PREFIX_ENTRIES || characters > MAX_KEYS_BYTES) return undefined
    }
  return folders
}

/**
 * Builds the rules that make members keep their copies of the files that the order leaves out. A pattern of `--exclude` also spares files
 * that the repository lacks, as it does for other sources. A folder of which nothing is delivered gets a single rule.
 */
function sparing(
  others: readonly string[],
  delivered: ReadonlySet<string>,
  exclude: readonly string[],
): Pick<PrefixTree, 'rules' | 'warnings'> {
  const rules = new Set(exclude.map((pattern) => pattern.replace(/^[#!]/, '\\$&')))
  for (let path of others) {
    while (parentOf(path) !== '' && !delivered.has(parentOf(path))) path = parentOf(path)
    rules.add(ruleFor(path))
  }
  if ([...rules].join('\n').length <= MAX_RULES_CHARACTERS) return { rules: [...rules], warnings: [] }
  return {
    rules: ['*'],
    warnings: [`${others.length} files are left out, too many to name them to the members. So a delivery removes no file.`],
  }
}

function nothingChosen(source: HubSource, files: readonly HubEntry[], prefix: string): Error {
  const url = showHubLocation(source)
  if (files.length === 0) return fail('hub-not-found', { url, reason: 'it has no files', hint: 'send --allow-empty delivers it anyway.' })
  const paths = files.map(({ path }) => path.slice(prefix.length))
  const reason = paths.some(chooserOf(source.include, []))
    ? `--exclude ${source.exclude.map(quoted).join(', ')} leaves none of its files`
    : `none of its ${files.length} files matches --include ${source.include.map(quoted).join(', ')}`
  return fail('hub-not-found', { url, reason, hint: `A pattern has to match a whole path, such as ${quoted(paths[0]!)}.` })
}

function tooMany(api: HubApi): Error {
  return api.failed(`it has more than ${MAX_PREFIX_ENTRIES} files and folders, or their paths are too long; name one folder at a time`)
}

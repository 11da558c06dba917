/**
 * Checks that the documents lead somewhere. In Markdown pages: each relative link with its anchor, each path of the project, and each
 * name of a source file in backticks. In the code: each page of docs/ that a comment or a message names.
 * It also limits the length of docs/.
 */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path/posix'

/** The files of the project by their paths from its root, with their text. Files that are not checked need no text. */
export type Texts = ReadonlyMap<string, string>

const FOLDERS = ['bench', 'deploy', 'docs', 'examples', 'src', 'test', 'tools']
const LINK = /\]\(([^)\s]+)\)/g
const PROJECT_PATH = new RegExp(`(?<![\\w./@#-])(?:${FOLDERS.join('|')})/[\\w./-]*[\\w/](?![\\w./-]*[*{<…])`, 'g')
const SOURCE_NAME = /`(\w[\w./-]*\.(?:ts|mjs))`/g
const PAGE_IN_CODE = /(?<![\w./-])docs\/[\w/-]+\.md(?:#[\w-]+)?/g
const CODE = /\.(tsx?|mjs)$/
/** The changelog names files that are gone, and tests make up names. */
const UNCHECKED = /^CHANGELOG\.md$|\.test\.ts$/

/** The manual is the pages of docs/ outside the reference, the specifications and the decisions. */
const LENGTH_LIMITS = [
  {
    name: 'The manual',
    pages: /^docs\/(?!reference|specs|decisions).*\.md$/,
    maxWords: 30_000,
    advice: 'Move rare cases to the reference.',
  },
  { name: 'The folder docs/', pages: /^docs\/.*\.md$/, maxWords: 170_000, advice: 'Keep each fact in one place, and link to it.' },
]

export function readTexts(root: string): Texts {
  const entries = [
    ...readdirSync(root, { withFileTypes: true }),
    ...FOLDERS.flatMap((folder) => readdirSync(path.join(root, folder), { withFileTypes: true, recursive: true })),
  ]
  const files = entries.filter((entry) => entry.isFile()).map((entry) => path.join(entry.parentPath, entry.name))
  return new Map(
    files.map((file) => [path.relative(root, file), file.endsWith('.md') || CODE.test(file) ? readFileSync(file, 'utf8') : '']),
  )
}

/** @returns a line `FILE:LINE: …` for each link or path that leads nowhere. */
export function brokenLinks(texts: Texts): string[] {
  const targets = new Targets(texts)
  return [...texts].flatMap(([file, text]) => {
    if (UNCHECKED.test(file)) return []
    const lines = file.endsWith('.md') ? brokenInPage(file, text, targets) : text.split('\n').map((line) => brokenInCode(line, targets))
    return lines.flatMap((names, index) => [...new Set(names)].map((name) => `${file}:${index + 1}: ${name} does not exist`))
  })
}

/** @returns a line for the manual, and one for all of docs/, if it has too many words. Words count as in `wc -w`. */
export function complaintsAboutLength(texts: Texts): string[] {
  return LENGTH_LIMITS.flatMap(({ name, pages, maxWords, advice }) => {
    const words = [...texts].flatMap(([file, text]) => (pages.test(file) ? (text.match(/\S+/g) ?? []) : [])).length
    return words > maxWords ? [`${name} has ${words} words, and may have ${maxWords}. ${advice}`] : []
  })
}

function brokenInCode(line: string, targets: Targets): string[] {
  return [...(line.match(PAGE_IN_CODE) ?? [])].filter((page) => !targets.has(page))
}

function brokenInPage(page: string, text: string, targets: Targets): string[][] {
  const fromPage = (link: string): string => (link.startsWith('#') ? page + link : path.join(path.dirname(page), link))
  return linesOf(text).map(({ line, isCode }) => {
    const found = (pattern: RegExp): string[] => (isCode ? [] : [...line.matchAll(pattern)].map((match) => match[1]!))
    return [
      ...found(LINK).filter((link) => !/^[a-z]+:/.test(link) && !targets.has(fromPage(link))),
      ...[...(line.replaceAll(LINK, '').match(PROJECT_PATH) ?? [])].filter((name) => !targets.has(name)),
      ...found(SOURCE_NAME).filter((name) => !targets.hasFileEndingIn(name)),
    ]
  })
}

function linesOf(text: string): { line: string; isCode: boolean }[] {
  let isCode = false
  return text.split('\n').map((line) => {
    if (line.trimStart().startsWith('```')) isCode = !isCode
    return { line, isCode }
  })
}

/** The files, folders and headings that a link can lead to. */
class Targets {
  readonly #texts: Texts
  readonly #paths = new Set<string>()

  constructor(texts: Texts) {
    this.#texts = texts
    for (const file of texts.keys()) for (let name = file; name !== '.'; name = path.dirname(name)) this.#paths.add(name)
  }

  /** `target` is a path from the root, with or without `#anchor`. */
  has(target: string): boolean {
    const [file = '', anchor] = target.split('#')
    if (!this.#paths.has(file.replace(/\/$/, ''))) return false
    return anchor === undefined || anchorsOf(this.#texts.get(file) ?? '').includes(anchor)
  }

  hasFileEndingIn(name: string): boolean {
    return [...this.#texts.keys()].some((file) => `/${file}`.endsWith(`/${name}`))
  }
}

/** The anchors of a page's headings, as GitHub makes them. */
function anchorsOf(text: string): string[] {
  const headings = linesOf(text).flatMap(({ line, isCode }) => (isCode ? [] : (/^#+ (.*)/.exec(line)?.[1] ?? [])))
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  )
}

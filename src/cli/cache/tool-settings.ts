/**
 * Finds the user's own settings of pip, uv, npm and Hugging Face that the variables of `cache env` override. A private index that is
 * replaced by a public one would give a stranger's package of the same name.
 *
 * Only the usual files and those of the current folder are read, and they are searched rather than parsed.
 */
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'

/** A URL in a variable or a file. */
export interface ToolSetting {
  /** The name of the variable, or the path of the file. */
  readonly place: string
  readonly url: URL
}

/** The places of one setting. Each of the patterns captures its value in a file. */
interface Places {
  readonly variable: RegExp
  readonly files?: (environment: NodeJS.ProcessEnv) => readonly (string | undefined)[]
  readonly patterns?: readonly RegExp[]
}

const INDEX_URL = /^[ \t]*(?:-i|(?:--)?index[-_]url)[ \t=:"']+([^\s"']+)/gim
const UV_DEFAULT_TABLE = /^\[\[(?:tool\.uv\.)?index\]\](?=[^[]*^default *= *true)[^[]*?^url[ ="']+([^\s"']+)/gm

const INDEXES = new Map<string, Places>([
  ['hf', { variable: /^HF_ENDPOINT$/ }],
  ['pypi', { variable: /^(?:PIP_INDEX_URL|UV_INDEX_URL|UV_DEFAULT_INDEX)$/, files: pythonFiles, patterns: [INDEX_URL, UV_DEFAULT_TABLE] }],
  ['npm', { variable: /^npm_config_registry$/i, files: npmFiles, patterns: [/^[ \t]*registry[ \t="']+([^\s"']+)/gm] }],
])

/** The tools use these without any setting, so naming one of them chooses nothing. */
const PUBLIC_HOSTS = new Set(['huggingface.co', 'pypi.org', 'pypi.python.org', 'registry.npmjs.org'])

const NPM_PROXY: Places = {
  variable: /^npm_config_(?:https[-_])?proxy$/i,
  files: npmFiles,
  patterns: [/^[ \t]*(?:https-)?proxy[ \t="']+([^\s"']+)/gm],
}

/** The indexes that the tools of an upstream's name use now, other than that upstream, the public one and the cache at `address`. */
export async function otherIndexes(name: string, upstream: URL, address: URL, environment: NodeJS.ProcessEnv): Promise<ToolSetting[]> {
  const places = INDEXES.get(name)
  const folderOf = ({ origin, pathname }: URL): string => `${origin}${pathname.replace(/\/?$/, '/')}`
  const found = places === undefined ? [] : await settingsIn(places, environment)
  return found.filter(
    ({ url }) => url.origin !== address.origin && !PUBLIC_HOSTS.has(url.host) && !folderOf(url).startsWith(folderOf(upstream)),
  )
}

/** Whether npm has a proxy in its own settings. */
export async function hasNpmProxy(environment: NodeJS.ProcessEnv): Promise<boolean> {
  return (await settingsIn(NPM_PROXY, environment)).length > 0
}

async function settingsIn({ variable, files = () => [], patterns = [] }: Places, environment: NodeJS.ProcessEnv): Promise<ToolSetting[]> {
  const values = Object.entries(environment).filter(([name]) => variable.test(name))
  for (const file of new Set(files(environment).flatMap((one) => (one ? path.resolve(one) : [])))) {
    // A file that cannot be read has no effect on its tool either.
    const text = (await readFile(file, 'utf8').catch(() => '')).replace(/^\uFEFF/, '')
    for (const pattern of patterns) for (const [, value] of text.matchAll(pattern)) values.push([file, value])
  }
  return values.flatMap(([place, value = '']) => {
    const url = URL.parse(value)
    return url?.protocol.startsWith('http') === true ? [{ place, url }] : []
  })
}

function pythonFiles({ HOME, XDG_CONFIG_HOME, PIP_CONFIG_FILE, VIRTUAL_ENV }: NodeJS.ProcessEnv): (string | undefined)[] {
  const home = HOME || homedir()
  const config = XDG_CONFIG_HOME || path.join(home, '.config')
  const folders = ['/etc', path.join(home, '.pip'), path.join(config, 'pip'), VIRTUAL_ENV]
  // pip reads no file at all with this value.
  const ofPip = PIP_CONFIG_FILE === '/dev/null' ? [] : [PIP_CONFIG_FILE, ...folders.map((one) => one && path.join(one, 'pip.conf'))]
  return [...ofPip, '/etc/uv/uv.toml', path.join(config, 'uv/uv.toml'), 'uv.toml', 'pyproject.toml', 'requirements.txt']
}

function npmFiles({ HOME, npm_config_userconfig: own }: NodeJS.ProcessEnv): string[] {
  return [own || path.join(HOME || homedir(), '.npmrc'), '.npmrc']
}

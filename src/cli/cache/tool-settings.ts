/**
 * Finds the user's own settings of pip, uv, npm and Hugging Face that the variables of `cache env` override. A private index that is
 * replaced by a public one would give a stranger's package of the same name.
 *
 * The files are searched rather than parsed. An extra index and the registry of a scope do not count, because no variable overrides them.
 */
import { readdirSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'

/** A URL in a variable or a file. */
export interface ToolSetting {
  /** The name of the variable, or the path of the file. */
  readonly place: string
  /** Undefined for a value that only its tool can read, such as a path or `${REGISTRY}`. */
  readonly url: URL | undefined
}

/** The places of one setting. Each of the patterns captures its value in a file. */
interface Places {
  readonly variable: RegExp
  readonly files?: (environment: NodeJS.ProcessEnv) => readonly (string | undefined)[]
  readonly patterns?: readonly RegExp[]
}

const INDEX_URL = /^[ \t]*(?:-i|(?:--)?(?:(?:tool\.)?uv\.|pip\.)?(?:index|pypi)[-_]url)(?:[ \t=:"']|\r?\n[ \t])+([^\s"']+)/gim
const UV_DEFAULT_TABLE = /^\[\[(?:tool\.uv\.)?index\]\](?=[^[]*^[ \t]*default *= *true)[^[]*?^[ \t]*url[ ="']+([^\s"']+)/gm
const UV_DEFAULT_INLINE = /\{(?=[^{}]*\bdefault *= *true)[^{}]*?\burl[ ="']+([^\s"']+)/g
/** The forms of npm, pnpm, Yarn and Bun, which all read npm's variable. */
const REGISTRY = /^[ \t]*(?:--|install\.)?"?registry"?[ \t=:]+(?:\{[^}]*?\burl *= *)?["']?([^\s"']+)/gm
const BUN_TABLE = /^\[install\.registry\][^[]*?^url[ ="']+([^\s"']+)/gm

const INDEXES = new Map<string, Places>([
  ['hf', { variable: /^HF_ENDPOINT$/ }],
  [
    'pypi',
    {
      variable: /^(?:PIP_INDEX_URL|PIP_PYPI_URL|UV_INDEX_URL|UV_DEFAULT_INDEX)$/,
      files: pythonFiles,
      patterns: [INDEX_URL, UV_DEFAULT_TABLE, UV_DEFAULT_INLINE],
    },
  ],
  ['npm', { variable: /^(?:p?npm_config|bun_config|yarn)_registry$/i, files: npmFiles, patterns: [REGISTRY, BUN_TABLE] }],
])

/** The tools use these without any setting, so naming one of them chooses nothing. */
const PUBLIC_HOSTS = new Set(['huggingface.co', 'pypi.org', 'pypi.python.org', 'registry.npmjs.org', 'registry.yarnpkg.com'])

const NPM_PROXY: Places = {
  variable: /^npm_config_(?:https[-_])?proxy$/i,
  files: npmFiles,
  patterns: [/^[ \t]*(?:https-)?proxy[ \t="']+([^\s"']+)/gm],
}

/** The indexes that the tools of an upstream's name use now, other than the public one and that upstream, also at the cache. */
export async function otherIndexes(name: string, upstream: URL, address: URL, environment: NodeJS.ProcessEnv): Promise<ToolSetting[]> {
  const places = INDEXES.get(name)
  const folderOf = ({ origin, pathname }: URL): string => `${origin}${pathname.replace(/\/?$/, '/')}`
  const atCache = new URL(name, address)
  const own = places === undefined ? [] : await settingsIn(places, environment)
  const found = name === 'npm' && own.length === 0 ? await settingsIn({ ...places!, files: npmGlobalFiles }, environment) : own
  return found.filter(
    ({ url }) =>
      url === undefined || !(PUBLIC_HOSTS.has(url.host) || [upstream, atCache].some((one) => folderOf(url).startsWith(folderOf(one)))),
  )
}

/** Whether npm has a proxy in its own settings. */
export async function hasNpmProxy(environment: NodeJS.ProcessEnv): Promise<boolean> {
  return (await settingsIn(NPM_PROXY, environment)).some(({ url }) => url !== undefined)
}

async function settingsIn({ variable, files = () => [], patterns = [] }: Places, environment: NodeJS.ProcessEnv): Promise<ToolSetting[]> {
  const values = Object.entries(environment).filter(([name]) => variable.test(name))
  for (const file of new Set(files(environment).flatMap((one) => (one ? path.resolve(one) : [])))) {
    // A file that cannot be read has no effect on its tool either.
    const text = (await readFile(file, 'utf8').catch(() => '')).replace(/^\uFEFF/, '')
    for (const pattern of patterns) for (const [, value] of text.matchAll(pattern)) values.push([file, value])
  }
  return values.flatMap(([place, value]) => (value ? [{ place, url: URL.parse(value) ?? undefined }] : []))
}

function pythonFiles(environment: NodeJS.ProcessEnv): (string | undefined)[] {
  const { HOME, PIP_CONFIG_FILE, UV_CONFIG_FILE, VIRTUAL_ENV, CONDA_PREFIX } = environment
  const configs = configFolders(environment)
  const folders = [
    '/etc',
    path.join(HOME || homedir(), '.pip'),
    ...configs.map((one) => path.join(one, 'pip')),
    VIRTUAL_ENV,
    CONDA_PREFIX,
    '.venv',
    'venv',
  ]
  const ofPip = folders.flatMap((one) => (one ? [path.join(one, 'pip.conf'), path.join(one, 'pip.ini')] : []))
  return [
    // pip reads no file at all with this value.
    ...(PIP_CONFIG_FILE === '/dev/null' ? [] : [PIP_CONFIG_FILE, ...ofPip]),
    UV_CONFIG_FILE,
    ...['/etc', ...configs].map((one) => path.join(one, 'uv/uv.toml')),
    ...hereAndAbove('uv.toml', 'pyproject.toml'),
    ...namesIn('.').filter((name) => /requirements.*\.(?:txt|in)$/.test(name)),
    ...namesIn('requirements').map((name) => `requirements/${name}`),
  ]
}

function npmFiles(environment: NodeJS.ProcessEnv): string[] {
  const home = environment['HOME'] || homedir()
  const own = valuesOf(environment, /^npm_config_userconfig$/i)
  return [
    ...(own.length > 0 ? own : [path.join(home, '.npmrc')]),
    ...['.yarnrc', '.bunfig.toml'].map((name) => path.join(home, name)),
    ...configFolders(environment).flatMap((one) => ['pnpm/rc', 'pnpm/config.yaml', '.bunfig.toml'].map((name) => path.join(one, name))),
    ...hereAndAbove('.npmrc', '.yarnrc', 'bunfig.toml', 'pnpm-workspace.yaml'),
  ]
}

/** The files that count only without any other setting. They lie below the prefix of npm, which is the folder above one on the PATH. */
function npmGlobalFiles(environment: NodeJS.ProcessEnv): string[] {
  const own = valuesOf(environment, /^npm_config_globalconfig$/i)
  const installed = (environment['PATH']?.split(path.delimiter) ?? []).map((one) => path.dirname(one))
  const prefixes = [...valuesOf(environment, /^(?:npm_config_)?prefix$/i), ...installed]
  return own.length > 0 ? own : prefixes.map((one) => path.join(one, 'etc/npmrc'))
}

function valuesOf(environment: NodeJS.ProcessEnv, name: RegExp): string[] {
  return Object.entries(environment).flatMap(([one, value]) => (name.test(one) && value ? [value] : []))
}

/** The folders of settings on Linux, macOS and Windows. */
function configFolders({ HOME, XDG_CONFIG_HOME, XDG_CONFIG_DIRS, APPDATA, ProgramData }: NodeJS.ProcessEnv): string[] {
  const home = HOME || homedir()
  const ofApple = ['/', home].map((one) => path.join(one, 'Library/Application Support'))
  const all = [
    XDG_CONFIG_HOME || path.join(home, '.config'),
    ...(XDG_CONFIG_DIRS || '/etc/xdg').split(':'),
    ...ofApple,
    APPDATA,
    ProgramData,
  ]
  return all.flatMap((one) => one || [])
}

/** The files of these names in the current folder and in all folders above it, where tools look for a project. */
function hereAndAbove(...names: string[]): string[] {
  const parts = process.cwd().split(path.sep)
  return parts.flatMap((_, at) => names.map((name) => [...parts.slice(0, parts.length - at), name].join(path.sep)))
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    return [] // There is no such folder, or the tools cannot read it either.
  }
}

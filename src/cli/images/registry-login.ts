/**
 * Finds the login that docker or podman has saved for a registry (containers-auth.json(5), docker's config.json).
 * It is in the file itself, or with a credential helper, which is a separate program.
 *
 * When a default file cannot be read or a helper fails, there is only a warning, because a public image needs no login.
 */
import { spawn } from 'node:child_process'
import { readdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Login } from '../../agent/images/distribution/registry/credential.ts'
import { IDENTITY_TOKEN_USER, REGISTRY_TOKEN_USER } from '../../core/lib/mirror/token-users.ts'
import { asRecord, parseJson } from '../../core/lib/unknown-values.ts'
import { failure } from '../client/failure.ts'
import { readSavedText } from '../client/saved-text.ts'

type Warn = (reason: string) => void
type Fields = Readonly<Record<string, unknown>>

/** The name under which docker saves the login for its Hub. */
const HUB_SERVER = 'https://index.docker.io/v1/'
const HELPER_MS = 30_000

/** The login for a repository such as `ghcr.io/team/app`, or undefined if none is saved. `file` replaces the usual files. Errors: usage. */
export async function savedLogin(repository: string, file: string | undefined, warn: Warn): Promise<Login | undefined> {
  for (const path of file === undefined ? usualFiles(process.env) : [file]) {
    const found = await readAuthFile(path, file !== undefined)
    if (typeof found === 'string') {
      if (file !== undefined) throw await failure('usage', { reason: found })
      warn(found)
      continue
    }
    const login = await loginIn(path.endsWith('.dockercfg') && !('auths' in found) ? { auths: found } : found, repository, warn)
    if (login !== undefined) return login
  }
  for (const helper of file === undefined ? await podmanHelpers() : []) {
    const login = await askHelper(helper, keysOf(repository).at(-1)!, warn)
    if (login !== undefined) return login
  }
  return undefined
}

/** Returns the default login files, in the order in which podman searches them. */
export function usualFiles(environment: NodeJS.ProcessEnv): string[] {
  const { REGISTRY_AUTH_FILE: named, XDG_RUNTIME_DIR: runtime, XDG_CONFIG_HOME: config, DOCKER_CONFIG: docker } = environment
  const isSet = (path: string | undefined): path is string => path !== undefined && path !== ''
  if (isSet(named)) return [named]
  return [
    isSet(runtime) ? join(runtime, 'containers/auth.json') : `/run/containers/${process.getuid?.() ?? 0}/auth.json`,
    join(isSet(config) ? config : join(homedir(), '.config'), 'containers/auth.json'),
    join(isSet(docker) ? docker : join(homedir(), '.docker'), 'config.json'),
    join(homedir(), '.dockercfg'),
  ]
}

/** The repository and its parents, the most specific first. The last one is the registry. */
export function keysOf(repository: string): string[] {
  const parts = repository.split('/')
  return parts.map((_, index) => parts.slice(0, parts.length - index).join('/'))
}

/**
 * Returns the repository or registry that a key in a login file stands for. If the key is a URL, its path belongs to the registry's API and
 * is left out.
 */
function meaningOf(key: string): string {
  const bare = key.replace(/^https?:\/\//i, '')
  const [host = '', ...path] = bare.replace(/(?:\/v[12])?\/*$/, '').split('/')
  return [
    host
      .toLowerCase()
      .replace(/:443$/, '')
      .replace(/^(?:index|registry-1)\.(?=docker\.io$)/, ''),
    ...(bare === key ? path : []),
  ].join('/')
}

async function loginIn({ auths, credHelpers, credsStore }: Fields, repository: string, warn: Warn): Promise<Login | undefined> {
  const keys = keysOf(repository.replace(/^([^/]+):443\//, '$1/'))
  /** The entries for the repository, the most specific first. An exact key comes before another spelling. */
  const entriesOf = (table: unknown): [string, unknown][] =>
    keys.flatMap((key) =>
      Object.entries(asRecord(table))
        .filter(([one]) => meaningOf(one) === key)
        .toSorted(([a], [b]) => Number(b === key) - Number(a === key)),
    )
  for (const [key, helper] of entriesOf(credHelpers)) {
    const login = await askHelper(helper, key, warn)
    if (login !== undefined) return login
  }
  const entries = entriesOf(auths)
  const saved = entries.map(([, entry]) => loginOf(entry)).find((login) => login !== undefined)
  if (saved !== undefined) return saved
  const host = keysOf(repository).at(-1)!
  return askHelper(credsStore, entries[0]?.[0] ?? (host === 'docker.io' ? HUB_SERVER : host), warn)
}

/** The login of an entry of `auths`. The engines read its keys in any letter case. */
function loginOf(entry: unknown): Login | undefined {
  const texts = Object.entries(asRecord(entry)).flatMap(([key, value]) =>
    typeof value === 'string' && value !== '' ? [[key.toLowerCase(), value] as const] : [],
  )
  const { registrytoken, identitytoken, auth, username, password = '' } = Object.fromEntries(texts)
  if (registrytoken !== undefined) return { user: REGISTRY_TOKEN_USER, password: registrytoken }
  if (identitytoken !== undefined) return { user: IDENTITY_TOKEN_USER, password: identitytoken }
  const text = auth === undefined ? `${username ?? ''}:${password}` : Buffer.from(auth, 'base64').toString('utf8')
  const colon = text.indexOf(':')
  // Docker pads old passwords with NUL bytes.
  return colon <= 0 ? undefined : { user: text.slice(0, colon), password: text.slice(colon + 1).replace(/\0+$/, '') }
}

/** Reads a login file. If the file cannot be used, returns the reason as a string. */
async function readAuthFile(path: string, isNamed: boolean): Promise<Fields | string> {
  let text: string
  try {
    text = await readSavedText(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // Only root may look into /run/containers.
    if (!isNamed && (code === 'ENOENT' || code === 'ENOTDIR' || path.startsWith('/run/containers/'))) return {}
    const { explainError } = await import('../../system/errno.ts')
    return `The login file ${path} cannot be read: ${explainError(error)}.`
  }
  const found = parseJson(text.trim() || '{}')
  return found === undefined ? `The login file ${path} is not valid JSON.` : asRecord(found)
}

/** The helpers that `credential-helpers` names in registries.conf. The last file that has the key counts. */
async function podmanHelpers(): Promise<string[]> {
  let list = ''
  for (const directory of ['/etc/containers', join(homedir(), '.config/containers')]) {
    // Most machines lack these files.
    const dropIns = (await readdir(join(directory, 'registries.conf.d')).catch(() => [])).filter((name) => name.endsWith('.conf'))
    for (const name of ['registries.conf', ...dropIns.toSorted().map((one) => `registries.conf.d/${one}`)]) {
      const text = await readFile(join(directory, name), 'utf8').catch(() => '')
      list = /^[ \t]*credential-helpers\s*=\s*\[([^\]]*)\]/m.exec(text.replaceAll(/#.*/g, ''))?.[1] ?? list
    }
  }
  return (list.match(/[\w.-]+/g) ?? []).filter((name) => name !== 'containers-auth.json')
}

/** Asks `docker-credential-NAME get`. */
async function askHelper(name: unknown, key: string, warn: Warn): Promise<Login | undefined> {
  if (typeof name !== 'string' || name === '') return undefined
  if (!/^[\w.-]+$/.test(name)) {
    warn(`${JSON.stringify(name)} is not a valid name for a credential helper.`)
    return undefined
  }
  const program = `docker-credential-${name}`
  const child = spawn(program, ['get'], { stdio: ['pipe', 'pipe', 'ignore'], signal: AbortSignal.timeout(HELPER_MS) })
  const pieces: Buffer[] = []
  child.stdout.on('data', (piece: Buffer) => pieces.push(piece))
  child.stdin.on('error', () => undefined) // The helper may exit without reading its input.
  child.stdin.end(key)
  const reason = await new Promise<string | undefined>((resolve) => {
    child.on('error', (error) => resolve(error.name === 'AbortError' ? `it took more than ${HELPER_MS / 1000} s` : error.message))
    child.on('close', (code) => resolve(code === 0 ? undefined : `it ended with ${code ?? 'a signal'}`))
  })
  child.stdout.destroy()
  const text = Buffer.concat(pieces).toString('utf8')
  if (reason !== undefined) {
    // The helpers' protocol has this text for a registry without a login.
    if (!text.includes('credentials not found')) warn(`${program} did not return the login for ${key}: ${reason}.`)
    return undefined
  }
  const { Username: user, Secret: password } = asRecord(parseJson(text))
  if (typeof password !== 'string') {
    warn(`${program} gives no JSON with a secret.`)
    return undefined
  }
  return password === '' ? undefined : { user: typeof user === 'string' && user !== '' ? user : IDENTITY_TOKEN_USER, password }
}

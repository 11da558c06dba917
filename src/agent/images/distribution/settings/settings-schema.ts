/** Checks a file with settings of registries (docs/specs/12-images.md §6). An unknown field is an error: it may be a misspelt `blocked`. */
import { z } from 'zod'
import type { RegistrySettingsFile } from '../../../../core/lib/mirror/registry-settings.ts'
import { isRepositoryName, registryHost } from '../reference.ts'

const path = z.string().min(1).max(4096)
const hostFields = {
  ca: z.array(path).optional(),
  client: z.array(z.strictObject({ cert: path, key: path.optional() })).optional(),
  verify: z.boolean().optional(),
  http: z.boolean().optional(),
  headers: z.record(z.string().regex(/^[\w!#$%&'*+.^`|~-]+$/), z.string().regex(/^[\t -~]*$/, 'it is no value of a header')).optional(),
  login: path.optional(),
}
const upstream = z.strictObject({
  ...hostFields,
  url: z.string().refine(isApiRoot, 'it takes http://HOST or https://HOST, and perhaps a path, but no user and no query').optional(),
  prefix: z.string().refine(isRepositoryName, 'it takes a path such as team/proxy, without a slash at either end').optional(),
  capabilities: z.array(z.enum(['pull', 'resolve'])).optional(),
  ns: z.boolean().optional(),
  credentials: z.boolean().optional(),
})
const inputs = z.array(z.strictObject({ path, sha256: z.string().nullable(), bytes: z.int().optional() })).optional()
const registry = z.strictObject({
  ...hostFields,
  upstreams: z.array(upstream).min(1).max(16).optional(),
  blocked: z.boolean().optional(),
  via: z.enum(['any', 'seeds']).optional(),
  shared: z.boolean().optional(),
  inputs,
})
const proxy = z.strictObject({ http: z.string(), https: z.string(), exceptions: z.string() }).partial().optional()
const file: z.ZodType<RegistrySettingsFile> = z.strictObject({ registries: z.record(z.string(), registry), proxy, inputs })

/** The settings, with their keys normalised. A returned string says what is wrong, and repeats no value. */
export function checkSettings(given: unknown): RegistrySettingsFile | string {
  const parsed = file.safeParse(given)
  if (!parsed.success) {
    const { path: place, message } = parsed.error.issues[0]!
    return place.length === 0 ? message : `${place.join(' > ')}: ${message}`
  }
  const registries = new Map<string, RegistrySettingsFile['registries'][string]>()
  for (const [typed, entry] of Object.entries(parsed.data.registries)) {
    const key = normalKey(typed)
    if (key === undefined) return `${typed} is none of HOST, HOST:PORT, HOST/PATH, *.DOMAIN and *`
    if (registries.has(key)) return `${key} is there twice`
    // A login for `*` is refused: clients choose the registry, so any server on the internet could collect it.
    const own = [entry, ...(entry.upstreams ?? []).filter(({ url }) => url === undefined)]
    if (key === '*' && own.some(({ login }) => login !== undefined)) return 'a login for * would go to every registry; name the registry'
    registries.set(key, entry)
  }
  return { ...parsed.data, registries: Object.fromEntries(registries) }
}

function normalKey(typed: string): string | undefined {
  if (typed === '*') return typed
  if (typed.startsWith('*.')) return registryHost(typed.slice(2)) === undefined || typed.includes(':') ? undefined : typed.toLowerCase()
  const [first = '', ...rest] = typed.split('/')
  const host = registryHost(first)
  return host === undefined || (rest.length > 0 && !isRepositoryName(rest.join('/'))) ? undefined : [host, ...rest].join('/')
}

function isApiRoot(text: string): boolean {
  const url = URL.parse(text)
  return url !== null && /^https?:$/.test(url.protocol) && `${url.username}${url.password}${url.search}${url.hash}` === ''
}

/**
 * The questions to a Hugging Face hub about one repository, as huggingface_hub asks them (hf_api.py, utils/_pagination.py). Failures are
 * retried as for any source, and refusals are explained by the hub's `X-Error-Code`. The token goes only to the endpoint's own origin.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { z } from 'zod'
import { fail } from '../../../../system/errors.ts'
import { follow, get, getOnce, redirected, type HttpAnswer, type HttpClient } from '../http-request.ts'
import { clientFor, withDefaults, type HttpSourceOptions } from '../http-source.ts'
import { isPassing, TransientError } from '../network-failure.ts'
import { readUpTo } from '../read-up-to.ts'
import { retryAfter, Retrying } from '../retry-pause.ts'
import { encodePath } from '../s3/signature.ts'
import { showHubLocation, type HubSource } from './hub-url.ts'

/** An entry of a listing. `digest` is `sha256:…` for a large file, and `git:…` for one that is kept in Git. */
export interface HubEntry {
  readonly path: string
  readonly isFolder: boolean
  readonly bytes: number
  /** Undefined for a folder, and where the hub hides it from a caller without access. */
  readonly digest: string | undefined
}

interface Reply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The origin that answered, after redirects. */
  readonly origin: string
}

/** The description of a revision names all files, so it is much longer than a page. */
const MAX_BODY_BYTES = 64 * 1024 * 1024
/** A listing with more pages counts as endless. */
const MAX_PAGES = 10_000
const MAX_SHOWN_CHARACTERS = 300

const revisionFields = z.object({ sha: z.string().regex(/^[0-9a-f]{40}$/), gated: z.unknown().optional() })
const pageFields = z.array(
  z.object({
    type: z.string(),
    path: z.string().max(8192),
    oid: z.string().optional(),
    size: z.int().min(0).optional(),
    lfs: z.object({ oid: z.string(), size: z.int().min(0) }).nullish(),
  }),
)

export class HubApi {
  readonly #source: HubSource
  readonly #http: HttpSourceOptions
  readonly #client: HttpClient
  readonly #api: string

  /** `http.headers` has the token. It must be closed. */
  constructor(source: HubSource, http: HttpSourceOptions, signal: AbortSignal) {
    this.#source = source
    this.#http = http
    this.#api = `${source.endpoint}/api/${source.kind}/${source.repository}`
    this.#client = clientFor(new URL(this.#api), http, signal)
  }

  close(): void {
    this.#client.close()
  }

  /** The commit that the revision has now. Errors, here and below: hub-…, source-…, cancelled. */
  async resolve(): Promise<{ readonly commit: string; readonly isGated: boolean }> {
    const reply = await this.#ask(`${this.#api}/revision/${encodeURIComponent(this.#source.revision)}`)
    const { sha, gated } = this.#parsed(reply, revisionFields)
    return { commit: sha, isGated: Boolean(gated) }
  }

  /** The entries below a folder, page by page. There are none if the commit has no such folder. */
  async *list(commit: string, folder: string, isRecursive: boolean): AsyncGenerator<HubEntry, void> {
    const first = `${this.#api}/tree/${commit}${folder === '' ? '' : `/${encodeURIComponent(folder)}`}`
    const asked = new Set<string>()
    for (let url: string | undefined = `${first}?recursive=${isRecursive}`; url !== undefined;) {
      if (asked.has(url) || asked.size === MAX_PAGES) throw this.failed('its listing does not come to an end')
      const reply = await this.#ask(url)
      if (reply.status === 404 && asked.size === 0 && (reply.headers['x-error-code'] ?? 'EntryNotFound') === 'EntryNotFound') return
      asked.add(url)
      const link = nextLink(reply.headers, url)
      // A mirror may pass on the links of the hub behind it, so only a link's query counts.
      const next: string | undefined = link && url.replace(/\?.*/s, '') + link.search
      // A mirror that ignores the cursor has repeated a page. The rest then comes from the hub, which is asked without the token.
      if (link !== undefined && next === url && link.origin !== new URL(url).origin) {
        url = redirected(this.#client, new URL(url), link.href).href
        continue
      }
      url = next
      for (const { type, path, oid = '', size, lfs } of this.#parsed(reply, pageFields)) {
        const isFolder = type === 'directory'
        if (!isFolder && type !== 'file') continue
        const bytes = isFolder ? 0 : (lfs?.size ?? size)
        if (bytes === undefined) throw this.failed(`its listing has no size for ${quoted(path)}`)
        const digest = lfs ? `sha256:${lfs.oid}` : `git:${oid}`
        yield { path, isFolder, bytes, digest: !isFolder && /^(?:sha256:[0-9a-f]{64}|git:[0-9a-f]{40})$/.test(digest) ? digest : undefined }
      }
    }
  }

  /** The URL of a commit's files; a path follows it. */
  filesUrl(commit: string): string {
    const { endpoint, kind, repository } = this.#source
    return `${endpoint}/${kind === 'models' ? '' : `${kind}/`}${repository}/resolve/${commit}/`
  }

  /** Throws unless the hub gives this caller the file. The CDN is not asked. */
  async requireFile(commit: string, path: string): Promise<void> {
    // A renamed repository redirects within the origin.
    const head = (client: HttpClient) => follow(client, 'within-origin', (url) => getOnce(client, 'HEAD', url, client.privateHeaders))
    const reply = await this.#ask(this.filesUrl(commit) + encodePath(path), head)
    if (reply.status >= 400) throw this.#refusal(reply)
  }

  /** Throws if the caller has no access to a gated repository. A mirror may lack this route. */
  async requireAccess(): Promise<void> {
    const reply = await this.#ask(`${this.#api}/auth-check`)
    if (reply.status === 401 || reply.status === 403) throw this.#refusal(reply)
  }

  failed(reason: string): Error {
    return fail('source-failed', { url: showHubLocation(this.#source), reason })
  }

  #ask(url: string, request = (client: HttpClient): Promise<HttpAnswer> => get(client, {})): Promise<Reply> {
    const target = new URL(url)
    const client = { ...this.#client, url: target, ...(target.origin !== this.#client.url.origin && { privateHeaders: {} }) }
    const state = () => ({ url: `${showHubLocation(this.#source)} at ${this.#source.endpoint}`, position: 0, totalBytes: undefined })
    return new Retrying(withDefaults(this.#http), { signal: client.signal, state }).result(async () => {
      const answer = await request(client)
      const { status, headers } = answer
      const tooLong = (): Error => this.failed('an answer of the hub is too long')
      const body = await readUpTo(answer.body(tooLong), MAX_BODY_BYTES)
      if (body.length > MAX_BODY_BYTES) throw tooLong()
      if (!isPassing(status)) return { status, headers, body, origin: answer.url.origin }
      throw new TransientError(`it answered with HTTP ${status}`, { retryAfterMs: retryAfter(headers) })
    })
  }

  #parsed<T>(reply: Reply, fields: z.ZodType<T>): T {
    if (reply.status !== 200) throw this.#refusal(reply)
    try {
      return fields.parse(JSON.parse(reply.body.toString()))
    } catch {
      throw this.failed(`${this.#source.endpoint} does not answer as a Hugging Face hub does; check HF_ENDPOINT`)
    }
  }

  #refusal({ status, headers, origin }: Reply): Error {
    const { endpoint, kind, repository, revision } = this.#source
    const url = showHubLocation(this.#source)
    const page = `${endpoint}/${kind === 'models' ? '' : `${kind}/`}${repository}`
    const token = this.#client.privateHeaders['authorization']?.replace(/^\S+ +/, '')
    const [code, message = ''] = [headers['x-error-code'], headers['x-error-message']?.toString()]
    const logIn = 'set HF_TOKEN, or run hf auth login'
    const refused = (reason: string, hint: string): Error => fail('hub-refused', { url, reason, hint })
    if (token !== undefined && origin !== this.#client.url.origin && (status === 401 || status === 403))
      return refused(
        `${endpoint} redirects to ${origin}, which wants a token, and the token is sent only to HF_ENDPOINT`,
        `If you trust ${origin} with the token, set HF_ENDPOINT to it.`,
      )
    if (code === 'GatedRepo' && token === undefined)
      return refused('it is gated, and the order has no token', `Accept its terms at ${page}. Then ${logIn}.`)
    if (code === 'GatedRepo')
      return refused(
        'it is gated, and the token has no access',
        `Accept its terms at ${page} with the token's account, and wait for the approval.`,
      )
    if (code === 'RevisionNotFound')
      return fail('hub-not-found', { url, reason: `it has no revision ${quoted(revision)}`, hint: `See its branches and tags at ${page}.` })
    // The hub gives the same answer for a private repository as for one that does not exist.
    if (code === 'RepoNotFound' || (code === undefined && status === 404) || (status === 401 && token === undefined)) {
      const reason = `${endpoint} has no such repository, or it is private and ${token === undefined ? 'the order has no token' : 'the token may not read it'}`
      return fail('hub-not-found', {
        url,
        reason,
        hint: /^(?:buckets|kernels)\//.test(repository)
          ? 'Polycast reads models, datasets and spaces, but no buckets or kernels.'
          : `Check the name; a dataset is hf://datasets/OWNER/NAME. For a private one, ${logIn}.`,
      })
    }
    const words = message === '' ? '' : `, ${quoted(token === undefined ? message : message.replaceAll(token, '…'))}`
    if (status === 401) return refused(`the token is not valid (HTTP 401${words})`, `Make a new token. Then ${logIn}.`)
    if (status === 403) return refused(`HTTP 403${words}`, `Check the token's permissions, and ${page}.`)
    return this.failed(`${endpoint} answered with HTTP ${status}${words}`)
  }
}

/** A text of the hub or of the user, as it may be shown. */
export function quoted(text: string): string {
  return `"${text.slice(0, MAX_SHOWN_CHARACTERS).replaceAll(/\p{Cc}/gu, '?')}"`
}

function nextLink({ link = '' }: IncomingHttpHeaders, base: string): URL | undefined {
  const target = /<([^<>]*)>[^<]*?;\s*rel="?next\b/i.exec(link.toString())?.[1]
  return target === undefined ? undefined : (URL.parse(target, base) ?? new URL(base))
}

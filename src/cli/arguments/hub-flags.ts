/** The settings of `get` and `send` for an `hf://` source: the flags, and the variables and files of huggingface_hub (its constants.py). */
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { HubAccess } from '../../agent/transfer/sources/hub/hub-access.ts'
import { failure } from '../client/failure.ts'
import { readSavedText } from '../client/saved-text.ts'
import { isOwnHost } from '../client/token.ts'
import { patternsOf, type RuleFlag } from './rule-flags.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** The settings for the agent at `api`. Errors: usage, rules-unusable, path-not-found, path-not-readable. */
export async function hubAccess(flags: readonly RuleFlag[], api: string, environment: Environment): Promise<HubAccess> {
  const endpoint = environment['HF_ENDPOINT'] ?? ''
  const include = await patternsOf(flags.filter(({ flag }) => flag === 'include'))
  const exclude = await patternsOf(flags.filter(({ flag }) => flag !== 'include'))
  const token = await tokenOf(environment)
  const { protocol, hostname, host } = new URL(api)
  if (token !== '' && protocol !== 'https:' && !isOwnHost(hostname)) {
    const ways = `use --api https://${host}, or set HF_HUB_DISABLE_IMPLICIT_TOKEN=1 for a public repository`
    throw await failure('usage', { reason: `Your Hugging Face token would go to another machine in plain text; ${ways}.` })
  }
  return {
    endpoint: endpoint === '' ? undefined : endpoint,
    token: token === '' ? undefined : token,
    include: include.length === 0 ? undefined : include,
    exclude: exclude.length === 0 ? undefined : exclude,
  }
}

/** Returns the user's token for the Hub, or an empty string if there is none. */
async function tokenOf(environment: Environment): Promise<string> {
  if (/^(?:1|on|yes|true)$/i.test(environment['HF_HUB_DISABLE_IMPLICIT_TOKEN'] ?? '')) return ''
  for (const name of ['HF_TOKEN', 'HUGGING_FACE_HUB_TOKEN']) {
    const token = await cleaned(environment[name] ?? '', name)
    if (token !== '') return token
  }
  const { HOME: home = homedir(), XDG_CACHE_HOME: cache = join(home, '.cache'), HF_HOME: own = join(cache, 'huggingface') } = environment
  const path = (environment['HF_TOKEN_PATH'] ?? join(own, 'token'))
    .replace(/^~(?=\/|$)/, () => home)
    .replaceAll(/\$(\w+)|\$\{(\w+)\}/g, (text, bare?: string, braced?: string) => environment[bare ?? braced ?? ''] ?? text)
  const text = await readSavedText(path).catch(async (error: unknown) => {
    const { errnoOf, explainError, fromErrno } = await import('../../system/errno.ts')
    if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') return ''
    if (errnoOf(error) === undefined) throw await failure('usage', { reason: `${path} cannot be read, because ${explainError(error)}.` })
    throw fromErrno(error, { doing: 'read-path', path })
  })
  return cleaned(text, path)
}

async function cleaned(text: string, origin: string): Promise<string> {
  const token = text.replaceAll(/[\r\n]/g, '').trim()
  if (/^[\x21-\x7e]*$/.test(token)) return token
  throw await failure('usage', {
    reason: `${origin} does not hold a Hugging Face token: it has spaces or other characters that a token cannot have.`,
  })
}

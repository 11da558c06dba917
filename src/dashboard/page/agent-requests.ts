/** The page's only request, and the token for it. The token lives in this tab's session storage: it is in no URL and in no cookie. */
import type { BoardUpdate } from '../../agent/operations/board/board-data.ts'
import type { ErrorBody } from '../../system/errors.ts'
import { Refusal } from '../model/board-feed.ts'

const TOKEN_KEY = 'polycast-token'

let token = inStorage((storage) => storage.getItem(TOKEN_KEY)) ?? ''

/** An empty token forgets the last one. */
export function setToken(text: string): void {
  // Terminals break long tokens into lines, and a header takes nothing but visible ASCII.
  token = text.replaceAll(/[^\x21-\x7e]/g, '')
  inStorage((storage) => storage.setItem(TOKEN_KEY, token))
}

export function hasToken(): boolean {
  return token !== ''
}

/** As `AskBoard`. The path is relative, so the page also works below a prefix of a reverse proxy. */
export async function askAgent(path: string, signal: AbortSignal): Promise<BoardUpdate> {
  const headers: Record<string, string> = hasToken() ? { authorization: `Bearer ${token}` } : {}
  const response = await fetch(path, { headers, signal, redirect: 'error' }).catch((cause: unknown) => {
    throw new Error('no connection', { cause })
  })
  // A proxy answers with a page of its own while the agent is gone.
  const answer = (await response.json().catch(() => undefined)) as (BoardUpdate & { error?: ErrorBody }) | undefined
  if (response.ok && answer) return answer
  if (answer?.error?.code === undefined) throw new Error(`HTTP ${response.status}, and not from an agent`)
  const { code, message } = answer.error
  throw response.status < 500 ? new Refusal(code, message) : new Error(message)
}

function inStorage<T>(use: (storage: Storage) => T): T | undefined {
  try {
    return use(sessionStorage)
  } catch {
    // Browsers that block cookies block the storage, too. Then the token lasts until the page is loaded again.
    return undefined
  }
}

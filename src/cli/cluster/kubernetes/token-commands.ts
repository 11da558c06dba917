/** `polycast kubernetes claim-founding` and `keep-tokens`, which the seeds' pods run. token-secrets.ts has the rules. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Context } from '../../client/context.ts'
import { readSecret } from './kubernetes-api.ts'
import { complain, mustBeInPod, say } from './pod-command.ts'
import { claimFounding, TokenRenewer } from './token-secrets.ts'

const TURN_MS = 60_000
/** The pause after a failure. The first turns fail until the seed's agent has started. */
const RETRY_MS = 3000

/** Ends with 0 if the seed `name` may create the cluster, and with 1 otherwise. */
export async function claim(secret: string, name: string): Promise<number> {
  await mustBeInPod()
  const isClaimed = await readSecret(secret)
    .then((found) => claimFounding(found, name))
    .catch(complain)
  return isClaimed === true ? 0 : 1
}

/** Keeps a valid token in each of the two secrets. Runs until it is stopped. */
export async function keepTokens(context: Context, names: { readonly seeds: string; readonly nodes: string }): Promise<void> {
  await mustBeInPod()
  const [{ Issuer }, { authorityHash, readJoinToken }, { findDataDirectory }] = await Promise.all([
    import('../../../agent/credentials/certificates/issuer.ts'),
    import('../../../agent/credentials/certificates/join-token.ts'),
    import('../../../agent/operations/config/load.ts'),
  ])
  const { api, interrupted: signal } = context
  const issuer = new Issuer(await findDataDirectory({ flags: {}, environment: process.env }))
  const renewer = new TokenRenewer({
    authorities: async () => (await issuer.authorities()).map(authorityHash),
    tokens: async () => (await api.json('GET /v1/tokens')).tokens,
    async create(body) {
      const made = await api.json('POST /v1/tokens', { body })
      return { ...made, authority: readJoinToken(made.token).authority }
    },
  })
  const turn = async (): Promise<number> => {
    const secrets = { seed: await readSecret(names.seeds, signal), node: await readSecret(names.nodes, signal) }
    for (const name of await renewer.refresh(secrets, Date.now())) say(`the secret ${name} has a new token`)
    return TURN_MS
  }
  while (!signal.aborted) {
    const pauseMs = await turn().catch(complain)
    // An abort only ends the pause.
    await delay(pauseMs ?? RETRY_MS, undefined, { signal }).catch(() => undefined)
  }
}

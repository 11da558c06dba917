/** Routes of a secured cluster's trust: tokens, revocations, and the authority. */
import { json, routesOf, ok } from '../route.ts'
import type { ApiParts, RouteReply } from '../route.ts'
import { newToken, revoked, revokeOrder, rotated, rotateOrder, tokenList, tokenOrder } from '../../../security/trust/trust-api.ts'

const route = routesOf('trust')

/** The rows for tokens, revocations and the authority. */
export const TRUST_ROUTES = [
  route({
    method: 'POST',
    path: '/v1/tokens',
    operationId: 'createToken',
    role: 'admin',
    summary: 'Make a token that lets machines in, or allows orders',
    description: 'Only at a seed, like all routes of trust. The token itself is shown only once, and is not stored.',
    body: tokenOrder,
    responses: { 200: json('The token.', newToken) },
    errors: ['not-secured', 'not-a-seed', 'selector-invalid', 'name-reserved'],
    handle: async ({ parts, body }) => ok(await (await parts.trust()).createToken(body)),
  }),
  route({
    method: 'GET',
    path: '/v1/tokens',
    operationId: 'listTokens',
    role: 'admin',
    summary: 'The tokens that the seeds have made',
    responses: { 200: json('The newest last, those that have expired lately among them.', tokenList) },
    errors: ['not-secured', 'not-a-seed'],
    handle: async ({ parts }) => ok({ tokens: await (await parts.trust()).tokens() }),
  }),
  route({
    method: 'DELETE',
    path: '/v1/tokens/{id}',
    operationId: 'removeToken',
    role: 'admin',
    summary: 'Invalidate a token, for joining and for orders',
    description: 'Machines that have joined with it stay members.',
    pathParams: { id: 'the id of a token' },
    responses: { 200: json('The token is revoked.', rotated) },
    errors: ['not-secured', 'not-a-seed', 'token-not-found'],
    handle: async ({ parts, path }) => withLapses(parts, await (await parts.trust()).removeToken(path.id)),
  }),
  route({
    method: 'POST',
    path: '/v1/revocations',
    operationId: 'revoke',
    role: 'admin',
    needsMembers: true,
    summary: 'Shut a machine out of the cluster, or the holder of a token of that name',
    description:
      'Links with it end at once, its certificates become invalid, the join tokens that it has used are removed, and the other members get a new gossip key.',
    body: revokeOrder,
    responses: { 200: json('It is revoked.', revoked) },
    errors: ['not-secured', 'not-a-seed', 'name-unknown'],
    handle: async ({ parts, body: { name, force } }) => withLapses(parts, await (await parts.trust()).revoke(name, force)),
  }),
  route({
    method: 'POST',
    path: '/v1/authorities',
    operationId: 'rotateAuthority',
    role: 'admin',
    needsMembers: true,
    summary: 'Replace the authority that issues certificates, or forget the earlier ones',
    description:
      'The earlier one vouches for the new one, and counts until it is forgotten: members renew their certificates meanwhile. Once it is forgotten, machines that were off all the time need a token to come back.',
    body: rotateOrder,
    responses: { 200: json('The members know.', rotated) },
    errors: ['not-secured', 'not-a-seed', 'members-not-renewed'],
    async handle({ parts, body: { forget = false } }) {
      const office = await parts.trust()
      return forget ? withLapses(parts, await office.forgetAuthorities()) : ok(await office.rotate())
    },
  }),
]

/** Answers a change that may have ended the signer of standing orders. */
async function withLapses({ deliveries }: ApiParts, result: object): Promise<RouteReply> {
  // The change is made, so it must not look failed. If no replica answers, `missing` already names them.
  const lapsedOrders = await deliveries.cluster.lapsed().catch(() => [])
  return ok(lapsedOrders.length === 0 ? result : { ...result, lapsedOrders })
}

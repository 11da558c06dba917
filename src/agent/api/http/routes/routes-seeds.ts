/** Routes that add and remove seeds, and the list of revoked machines. */
import { json, routesOf, ok } from '../route.ts'
import { seedChange } from '../../../security/trust/seed-messages.ts'
import { revokedList } from '../../../security/trust/trust-api.ts'
import { register } from '../../../schemas/named-objects.ts'

register('SeedChange', 'The result of adding or removing a seed.', seedChange)

const route = routesOf('trust')
const NAME_PARAM = { name: 'the name of a running member' }
const ERRORS = ['seed-needed', 'member-not-found', 'member-unreachable', 'seed-change-refused', 'seed-change-unconfirmed'] as const

export const SEED_ROUTES = [
  route({
    method: 'PUT',
    path: '/v1/seeds/{name}',
    operationId: 'addSeed',
    role: 'admin',
    needsMembers: true,
    summary: 'Make a running member a seed',
    description:
      "In a secured cluster at a seed, or anywhere with an admin token. The member then gets a seed's certificate and the authority's key.",
    pathParams: NAME_PARAM,
    responses: { 200: json('It is a seed, and has its share of the records.', seedChange) },
    errors: [...ERRORS],
    handle: async ({ parts, path, caller }) => ok(await (await parts.seeds()).carryOut({ action: 'add', name: path.name }, caller.signer)),
  }),
  route({
    method: 'DELETE',
    path: '/v1/seeds/{name}',
    operationId: 'removeSeed',
    role: 'admin',
    needsMembers: true,
    summary: 'Make a running seed a plain member',
    description:
      "In a secured cluster at a seed, or anywhere with an admin token. The machine hands its records over, and deletes the authority's key.",
    pathParams: NAME_PARAM,
    responses: { 200: json('It is a plain member.', seedChange) },
    errors: [...ERRORS, 'last-seed'],
    handle: async ({ parts, path, caller }) =>
      ok(await (await parts.seeds()).carryOut({ action: 'remove', name: path.name }, caller.signer)),
  }),
  route({
    method: 'GET',
    path: '/v1/revocations',
    operationId: 'listRevocations',
    role: 'read',
    summary: 'The names that were revoked, as this member knows them',
    responses: { 200: json('The latest last.', revokedList) },
    errors: ['not-secured'],
    async handle({ parts }) {
      const live = new Set(parts.gossip.members().flatMap(({ name, status }) => (status === 'alive' ? name : [])))
      const names = [...(await (await parts.trust()).revokedNames())].toSorted(([, a], [, b]) => a - b)
      return ok({ revoked: names.map(([name, revokedAt]) => ({ name, revokedAt, isMemberAgain: live.has(name) })) })
    },
  }),
]

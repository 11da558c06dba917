/** Routes of the cluster as gossip knows it: members and verdicts, joining and leaving, tags, keys, distances. */
import { z } from 'zod'
import { parseAddress } from '../../../../system/network/addresses.ts'
import { fail } from '../../../../system/errors.ts'
import { distance } from '../../../../core/gossip/serf/vivaldi.ts'
import type { Gossip } from '../../../cluster/gossip/gossip.ts'
import type { ListedMember, MemberVerdict } from '../schemas/schemas-gossip.ts'
import { json, routesOf, DONE, ok, type ApiParts } from '../route.ts'
import { done } from '../schemas/schemas.ts'
import {
  doctorOrder,
  forgetOrder,
  inventoryList,
  joinOrder,
  joinResult,
  keyOrder,
  memberList,
  memberVerdict,
  rttEstimate,
  tagsChange,
  tagSet,
} from '../schemas/schemas-gossip.ts'
import type { GossipMember } from '../../../cluster/gossip/gossip-schemas.ts'
import { keyReport } from '../../../cluster/gossip/gossip-schemas.ts'
import { doctorReport } from '../../../operations/doctor/report.ts'
import { swarmAddressOf } from '../../../cluster/membership/member.ts'

const NAME_PARAM = { name: 'the name of a member' }
/** The allowed lengths of a gossip key: those of AES-128, AES-192 and AES-256. */
const KEY_BYTES: readonly number[] = [16, 24, 32]

const ASKING_MS = 2000

const rttQuery = z.strictObject({
  from: z.string().max(256).optional().describe('a member; this node by default'),
  to: z.string().max(256).optional().describe('another one; this node by default'),
})

const route = routesOf('cluster')

/** The rows for members, tags, keys and distances. */
export const GOSSIP_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/members',
    operationId: 'listMembers',
    role: 'read',
    summary: 'The members of the cluster as this node sees them',
    responses: { 200: json('All of them, dead and left ones too until they are forgotten.', memberList) },
    handle: ({ parts }) => ok({ members: listMembers(parts.gossip) }),
  }),
  route({
    method: 'GET',
    path: '/v1/inventory',
    operationId: 'listInventory',
    role: 'read',
    beyondLimits: 'list the inventory',
    needsMembers: true,
    summary: 'All machines that are expected, however long they have been off',
    description: 'A machine stays until it leaves, is forgotten or is revoked. Without a secured cluster, only listed members are shown.',
    responses: { 200: json('The machines, by name.', inventoryList) },
    errors: ['member-unreachable'],
    handle: async ({ parts: { deliveries }, caller }) => ok({ machines: await deliveries.destinations.machines(caller.signer) }),
  }),
  route({
    method: 'GET',
    path: '/v1/members/{name}/verdict',
    operationId: 'explainMember',
    role: 'read',
    summary: "A member's status, with its evidence",
    description: 'The evidence if it is not alive: the prober, the paths tried, their results, and the other accusers.',
    pathParams: NAME_PARAM,
    responses: { 200: json('Its status, and the verdict where there is one.', memberVerdict) },
    errors: ['member-not-found'],
    async handle({ parts, path }) {
      const { name, status, isSuspect, isStopped, changedAt } = memberOf(parts.gossip, path.name)
      const verdict = await parts.gossip.explain(name)
      return ok({
        name,
        status,
        isSuspect,
        isStopped,
        changedAt,
        verdict,
      } satisfies MemberVerdict)
    },
  }),
  route({
    method: 'POST',
    path: '/v1/members/{name}/forget',
    operationId: 'forgetMember',
    role: 'admin',
    beyondLimits: 'retire members',
    summary: 'Retire a dead or stopped member',
    description:
      'It counts as one that left, on all nodes, and is not expected any more; with `prune` it is forgotten at once, and need not be known here. In a secured cluster it needs a seed or an admin token.',
    pathParams: NAME_PARAM,
    body: forgetOrder,
    responses: { 200: json('The others are told.', done) },
    errors: ['member-not-found', 'member-alive', 'seed-needed'],
    async handle({ parts, path, body, caller }) {
      const listed = parts.gossip.gossipMembers().find(({ name }) => name === path.name)
      if (listed?.status === 'alive' && !listed.isSuspect && (await isRunning(parts, listed.name)))
        throw fail('member-alive', { name: listed.name })
      const { inventory } = parts.deliveries
      // If no seed answers, the name counts as unknown.
      const unlisted = listed === undefined && body.prune !== true ? await inventory.unlisted().catch(() => []) : []
      if (unlisted.some(({ name }) => name === path.name)) return inventory.retire(path.name).then(() => DONE)
      // With `prune`, the name is not looked up, so the others can be told to forget a member that this node has already forgotten.
      const name = body.prune === true ? path.name : memberOf(parts.gossip, path.name).name
      await parts.steer({ action: body.prune === true ? 'prune' : 'forget', name }, caller.signer)
      return DONE
    },
  }),
  route({
    method: 'POST',
    path: '/v1/join',
    operationId: 'join',
    role: 'admin',
    summary: 'Join the cluster of other agents',
    description:
      'One that answers is enough: it tells of all the others. Those that do not answer are tried again as long as the agent runs, and DNS names also after a restart. A retired node becomes a member again.',
    body: joinOrder,
    responses: { 200: json('How many of them answered.', joinResult) },
    errors: ['join-failed', 'name-conflict'],
    async handle({ parts, body }) {
      for (const address of body.addresses) {
        if (parseAddress(address, 1) === undefined) throw fail('bad-request', { reason: `"${address}" is neither HOST nor HOST:PORT` })
      }
      return ok({ joined: await parts.gossip.join(body.addresses, { isKept: true }) })
    },
  }),
  route({
    method: 'POST',
    path: '/v1/leave',
    operationId: 'leave',
    role: 'admin',
    summary: 'Retire this machine, and stop its agent',
    responses: { 200: json('It is about to leave: the others are told, then the agent ends.', done) },
    handle({ parts, response }) {
      // Answer first, because leaving stops this server too.
      response.once('close', () => parts.leave())
      return DONE
    },
  }),
  route({
    method: 'GET',
    path: '/v1/tags',
    operationId: 'showTags',
    role: 'read',
    summary: 'The tags of this node',
    responses: { 200: json('As the others are told.', tagSet) },
    handle: ({ parts }) => ok({ tags: { ...parts.gossip.self.tags } }),
  }),
  route({
    method: 'PUT',
    path: '/v1/tags',
    operationId: 'changeTags',
    role: 'admin',
    summary: 'Change the tags of this node',
    description: 'Also for its next starts, until a command or the configuration changes the same tag again.',
    body: tagsChange,
    responses: { 200: json('All its tags, after the change.', tagSet) },
    errors: ['tag-fixed', 'seed-not-by-tag', 'member-limited'],
    handle: async ({ parts, body }) => ok({ tags: await parts.gossip.changeTags(body) }),
  }),
  route({
    method: 'PUT',
    path: '/v1/members/{name}/tags',
    operationId: 'changeMemberTags',
    role: 'admin',
    needsMembers: true,
    summary: 'Change the tags of a limited member',
    description: 'Only at a seed. Orders select the member by its new tags at once, even while it is off.',
    pathParams: NAME_PARAM,
    body: tagsChange,
    responses: { 200: json('All its tags, after the change.', tagSet) },
    errors: ['not-secured', 'not-a-seed', 'member-not-found'],
    handle: async ({ parts, path, body }) => ok({ tags: await (await parts.trust()).changeTags(path.name, body) }),
  }),
  route({
    method: 'GET',
    path: '/v1/keys',
    operationId: 'listKeys',
    role: 'admin',
    needsMembers: true,
    summary: 'Which keys of gossip the members have',
    responses: { 200: json('By key, how many members have it.', keyReport) },
    errors: ['gossip-not-encrypted'],
    handle: async ({ parts }) => ok(await parts.gossip.keys('list')),
  }),
  route({
    method: 'POST',
    path: '/v1/keys',
    operationId: 'changeKeys',
    role: 'admin',
    needsMembers: true,
    summary: 'Change the keys of gossip on all members',
    description:
      'To change the key: install the new one, use it, remove the old one, each once all members have answered the step before without an error. In a secured cluster at a seed, or anywhere with an admin token.',
    body: keyOrder,
    responses: { 200: json("The members' answers; some may have failed.", keyReport) },
    errors: ['gossip-not-encrypted', 'seed-needed'],
    async handle({ parts, body, caller }) {
      const key = Buffer.from(body.key, 'base64')
      // The message never holds the key, because errors are logged and shown.
      if (!KEY_BYTES.includes(key.length)) throw fail('bad-request', { reason: `a key has 16, 24 or 32 bytes, this one ${key.length}` })
      return ok(await parts.steer({ action: `${body.operation}-key`, name: key.toString('base64') }, caller.signer))
    },
  }),
  route({
    method: 'POST',
    path: '/v1/doctor',
    operationId: 'examine',
    role: 'admin',
    summary: 'Find out what is wrong with a member, an address, or the cluster',
    description:
      'Tries to reach it by UDP, by TCP and by way of others, with packets of several sizes, tries the ports for deliveries from both sides, and names the cause and what to do. Takes some seconds.',
    body: doctorOrder,
    responses: { 200: json('The findings. A target that does not answer is a finding too.', doctorReport) },
    handle: async ({ parts, body }) => ok(await parts.doctor(body.target)),
  }),
  route({
    method: 'GET',
    path: '/v1/rtt',
    operationId: 'estimateRtt',
    role: 'read',
    summary: 'The round-trip time between two members',
    description: 'Estimated from their coordinates: nothing is measured for it.',
    query: rttQuery,
    responses: { 200: json('The estimate.', rttEstimate) },
    errors: ['member-not-found', 'coordinate-unknown'],
    async handle({ parts, query }) {
      const { gossip } = parts
      const from = memberOf(gossip, query.from ?? gossip.self.name).name
      const to = memberOf(gossip, query.to ?? gossip.self.name).name
      const start = await gossip.coordinate(from)
      if (start === undefined) throw fail('coordinate-unknown', { name: from })
      const end = await gossip.coordinate(to)
      const rttMs = end === undefined ? undefined : distance(start, end) * 1000
      if (rttMs === undefined) throw fail('coordinate-unknown', { name: to })
      return ok({ from, to, rttMs: from === to ? 0 : rttMs })
    },
  }),
]

function listMembers(gossip: Gossip): ListedMember[] {
  const more = new Map(gossip.gossipMembers().map((member) => [member.name, member]))
  return gossip.members().map((member) => {
    const known = more.get(member.name)
    if (known === undefined) return member
    const { isSuspect, isPolycast, changedAt, lastRttMs } = known
    const version = gossip.agentVersion(member.name)
    const told = { lastRttMs, version }
    const certificateExpiresAt = gossip.certificateExpiresAt?.(member.name)
    return { ...member, isSuspect, isPolycast, changedAt, ...told, certificateExpiresAt }
  })
}

function memberOf(gossip: Gossip, name: string): GossipMember {
  const member = gossip.gossipMembers().find((one) => one.name === name)
  if (member === undefined) throw fail('member-not-found', { name: name.slice(0, 200) })
  return member
}

/**
 * Gossip lists a member as alive for some seconds after its agent has stopped, so its port is tried. Serf agents have no port for
 * deliveries, and count as running.
 */
async function isRunning({ gossip, tryPort }: ApiParts, name: string): Promise<boolean> {
  const member = gossip.members().find((one) => one.name === name)
  if (member === undefined || member.swarmPort === 0 || name === gossip.self.name) return true
  const { result } = await tryPort(swarmAddressOf(member), name, ASKING_MS)
  return result === 'answered' || result === 'closed'
}

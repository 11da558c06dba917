/** Routes of the node itself: its identity, rates, health and metrics, and the OpenAPI document. */
import { z } from 'zod'
import { readValue, Refusal } from '../../../operations/config/option-kinds.ts'
import { optionRow, type OptionName } from '../../../operations/config/options.ts'
import { limitsAt, pausedWaysAt, RATE_OPTIONS } from '../../../operations/config/timed-rates.ts'
import { ratesAt, type TimedRate } from '../../../operations/config/timetable.ts'
import { fail, serialiseError } from '../../../../system/errors.ts'
import { isOwnRequest } from '../../../../system/serving/peer-user.ts'
import { agentFor, statusFor, withoutDetails } from '../limited-view.ts'
import { json, ok, routesOf, type ApiParts } from '../route.ts'
import { agentInfo, agentStatus, health, rates, ratesChange, readiness, supportData, type Rates } from '../schemas/schemas.ts'

const route = routesOf('operation')
const RATE_KEYS = Object.keys(RATE_OPTIONS) as (keyof typeof RATE_OPTIONS)[]

/** The rows for the node, the checks and the document. */
export const NODE_ROUTES = [
  route({
    method: 'GET',
    path: '/v1/agent',
    operationId: 'showAgent',
    role: 'read',
    isOpenToLive: true,
    tag: 'cluster',
    summary: 'The node that answers',
    responses: { 200: json('Its name, version, addresses and directories.', agentInfo) },
    handle: ({ parts, caller }) => ok(agentFor(caller, parts.agent())),
  }),
  route({
    method: 'GET',
    path: '/v1/status',
    operationId: 'showStatus',
    role: 'read',
    tag: 'cluster',
    summary: 'The load and the troubles of this node',
    description:
      'A member of a secured cluster that misses other members first asks the seeds whether it was revoked. That takes up to 2 s.',
    responses: { 200: json('Its readiness, its transfers, a full disk, and the codes in its log.', agentStatus) },
    async handle({ parts, caller }) {
      const { findOwnRefusal } = await import('../../../operations/doctor/own-refusal.ts')
      const refusal = await findOwnRefusal(parts.agent().dataDirectory, parts.gossip.self, parts.gossip.members())
      const status = { readiness: parts.readiness(), ...(await parts.status()), ...(refusal && { refusal: serialiseError(refusal) }) }
      return ok(statusFor(caller, status))
    },
  }),
  route({
    method: 'GET',
    path: '/v1/rates',
    operationId: 'showRates',
    role: 'read',
    tag: 'cluster',
    summary: 'How much this node may send and take',
    responses: { 200: json('Its limits.', rates) },
    handle: ({ parts }) => ok(ratesNow(parts)),
  }),
  route({
    method: 'PUT',
    path: '/v1/rates',
    operationId: 'setRates',
    role: 'admin',
    tag: 'cluster',
    summary: "Limit this node's upload and download rates, also for running transfers",
    description: 'The limits hold until the agent restarts or reloads its configuration.',
    body: ratesChange,
    responses: { 200: json('Its limits from now on.', rates) },
    errors: ['bad-request'],
    async handle({ parts, body }) {
      const changes = RATE_KEYS.flatMap((key) =>
        body[key] === undefined ? [] : [[RATE_OPTIONS[key], rateOf(RATE_OPTIONS[key], body[key])] as const],
      )
      await parts.setRates(Object.fromEntries(changes))
      return ok(ratesNow(parts))
    },
  }),
  route({
    method: 'GET',
    path: '/v1/support',
    operationId: 'showSupportData',
    role: 'admin',
    summary: "This node's configuration and the last lines of its log, without secrets",
    responses: { 200: json('Both, as polycast support puts them into its archive.', supportData) },
    handle: async ({ parts }) => ok(await parts.support()),
  }),
  route({
    method: 'GET',
    path: '/v1/openapi.json',
    operationId: 'showApi',
    role: 'read',
    summary: 'This document',
    responses: { 200: { description: 'OpenAPI 3.1.', contentType: 'application/json' } },
    async handle({ parts, response }) {
      const document = await parts.openapi()
      response.writeHead(200, { 'content-type': 'application/json' })
      response.end(document)
      return undefined
    },
  }),
  route({
    method: 'GET',
    path: '/metrics',
    operationId: 'showMetrics',
    role: 'read',
    isForMonitoring: true,
    summary: 'Metrics for Prometheus',
    description: 'At the address of metrics-bind the answer has no labels `dest` and `upstream`.',
    responses: {
      200: { description: 'The text format of Prometheus; docs/reference/metrics.md lists the metrics.', contentType: 'text/plain' },
    },
    async handle({ parts, response, isAtMonitoring }) {
      const { text, contentType } = await parts.metrics(!isAtMonitoring)
      response.writeHead(200, { 'content-type': contentType })
      response.end(text)
      return undefined
    },
  }),
  route({
    method: 'GET',
    path: '/healthz',
    operationId: 'checkHealth',
    role: 'none',
    isForMonitoring: true,
    summary: 'Whether the process answers',
    responses: { 200: json('It does.', health) },
    handle: () => ok({ status: 'ok' }),
  }),
  route({
    method: 'GET',
    path: '/readyz',
    operationId: 'checkReadiness',
    role: 'none',
    isForMonitoring: true,
    summary: 'Whether the node takes orders',
    description:
      "Only root and the agent's user get the message of a failure. Others may ask for more than two members or one seed only at the address of metrics-bind.",
    // Other parameters are ignored, because load balancers add their own.
    query: z.object({
      members: z.coerce.number().int().min(1).optional().describe('it must also see this many live members, itself included'),
      seeds: z.coerce.number().int().min(0).optional().describe('it must also see this many live seeds, itself included'),
    }),
    responses: { 200: json('It does.', readiness), 503: json('It does not yet, or not any more.', readiness) },
    errors: ['request-refused'],
    async handle({ parts, raw, isAtMonitoring, query: { members = 1, seeds = 0 } }) {
      // A few such requests would tell the size of the cluster. The monitoring address serves that figure anyway.
      if ((members > 2 || seeds > 1) && !isAtMonitoring && !(await isOwnRequest(raw)))
        throw fail('request-refused', { reason: 'ask for more than two members or one seed at the address of the option metrics-bind' })
      const state = parts.readiness()
      if (state.status !== 'ready') return { status: 503, json: (await isOwnRequest(raw)) ? state : withoutDetails(state) }
      if (members === 1 && seeds === 0) return ok(state)
      const live = parts.gossip.members().filter(({ status }) => status === 'alive' || status === 'suspect')
      const liveSeeds = live.filter(({ isSeed }) => isSeed).length
      if (live.length >= members && liveSeeds >= seeds) return ok(state)
      const seen = live.length < members ? `fewer than ${members} members` : `fewer than ${seeds} seeds`
      return { status: 503, json: { status: 'not-ready', reason: `it sees ${seen}; polycast doctor says why` } }
    },
  }),
]

/** Parses a rate as its option does. */
function rateOf(name: OptionName, text: string): TimedRate {
  const row = optionRow(name)
  const value = readValue(row, { baseDirectory: '', homeDirectory: '' }, text)
  if (value instanceof Refusal) throw fail('bad-request', { reason: `the ${row.key} cannot be "${text}": ${value.reason}` })
  return value as TimedRate
}

function ratesNow(parts: ApiParts): Rates {
  const settings = parts.rates()
  const { upload, download, offsite } = limitsAt(settings, Date.now())
  const paused = pausedWaysAt(settings, Date.now())
  const timetables = RATE_KEYS.flatMap((key) => {
    const rate = settings[RATE_OPTIONS[key]]
    return typeof rate === 'number' || rate.slots.length === 1 ? [] : [[key, rate.text] as const]
  })
  return {
    upload,
    download,
    offsite: settings.offsiteRateBytesPerSec !== 0 ? offsite : undefined,
    site:
      settings.siteRateBytesPerSec !== 0 ? { ...ratesAt(settings.siteRateBytesPerSec, new Date()), share: parts.siteShare() } : undefined,
    paused,
    timetables: timetables.length > 0 ? Object.fromEntries(timetables) : undefined,
  }
}

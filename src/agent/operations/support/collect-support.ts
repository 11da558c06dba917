/**
 * Collects the files of `polycast support`. All parts are fetched side by side under one time limit, and each may fail alone: the archive
 * is needed most when the agent is down or hangs. Every byte passes safe-text.ts, safe-log.ts or safe-config.ts.
 */
import { setMaxListeners } from 'node:events'
import type { Readable } from 'node:stream'
import { text as readText } from 'node:stream/consumers'
import { formatDuration } from '../../../core/lib/quantities.ts'
import { explainError } from '../../../system/errno.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import { loadLocalConfig } from '../config/load.ts'
import type { DeliveryInfo } from '../../deliveries/orders/delivery-info.ts'
import { fileLines, findLogFile, findRotatedFile, journalLines, streamLines } from './log-places.ts'
import { directoryFacts, systemFacts } from './machine-facts.ts'
import { safeConfig, safeTags } from './safe-config.ts'
import { safeLog } from './safe-log.ts'
import { safeJson, safeText } from './safe-text.ts'
import type { AnswerOf, InputOf, RouteName } from '../../api/http/route-types.ts'

export interface SupportOrder {
  /** A client of the agent's API. */
  readonly api: {
    json<Name extends RouteName>(route: Name, request: InputOf<Name> & { signal: AbortSignal }): Promise<AnswerOf<Name>>
    bytes(route: 'GET /metrics', request: { signal: AbortSignal }): Promise<Readable>
  }
  readonly version: string
  /** The agent's files, for the case that it does not answer. */
  readonly data?: string
  readonly config?: string
  /** The agent's unit in systemd. */
  readonly unit: string
  /** Further logs: paths or streams. */
  readonly logs: readonly (string | Readable)[]
  readonly timeoutMs: number
}

/** One file of the archive: its text, or the reason why it is missing. */
export type SupportPart = { readonly name: string; readonly about: string } & ({ readonly text: string } | { readonly reason: string })

const MAX_DELIVERIES = 100
const MAX_FAILURES = 20

/** Never rejects, and ends within the time limit. */
export async function collectSupport(order: SupportOrder): Promise<SupportPart[]> {
  const { api, timeoutMs, unit } = order
  const signal = AbortSignal.timeout(timeoutMs)
  // All parts wait for this signal at once, which Node would report as a leak.
  setMaxListeners(0, signal)
  // The agent gets less time for its first answers, so that the files of this machine can still stand in for them.
  const early = AbortSignal.timeout(Math.ceil(timeoutMs / 2))
  const part = (name: string, about: string, make: () => Promise<string>, limit = signal): Promise<SupportPart> =>
    unlessAborted(make(), signal).then(
      (text) => ({ name, about, text }),
      (error: unknown) => {
        const late = `no answer within ${formatDuration(limit === signal ? timeoutMs : timeoutMs / 2)}`
        return { name, about, reason: limit.aborted ? late : reasonOf(error) }
      },
    )
  const agent = api.json('GET /v1/agent', { signal: early })
  const inside = api.json('GET /v1/support', { signal: early })
  const local = loadLocalConfig(order)
  const directory = agent.then(
    ({ dataDirectory }) => order.data ?? dataDirectory,
    async () => order.data ?? (await local).config.dataDirectory,
  )
  // Each of these is reported by the parts that need it.
  for (const shared of [inside, local, directory]) shared.catch(() => undefined)
  const ownLog = unlessAborted(directory.then(findLogFile), signal).catch(() => undefined)
  const olderLog = unlessAborted(directory.then(findRotatedFile), signal).catch(() => undefined)
  const logPart = (name: string, log: string | Readable): Promise<SupportPart> =>
    part(name, `the end of ${typeof log === 'string' ? safeText(log) : 'standard input'}`, async () =>
      safeLog(await (typeof log === 'string' ? fileLines(log, signal) : streamLines(log, signal))),
    )
  const parts = [
    part('versions.json', 'the versions of this command and of Node', async () =>
      safeJson({ polycast: order.version, node: process.versions }),
    ),
    part('system.json', 'system, load, networks', async () => safeJson(await systemFacts())),
    part('agent.json', "the agent's name, version and addresses", async () => safeJson(withSafeTags(await agent)), early),
    part('config.yaml', 'each option with its origin', () =>
      inside.then(
        ({ config }) => `# The configuration of the running agent.\n${config}`,
        async () =>
          `# The agent gave no configuration. This one is from the files and the environment of the command.\n${safeConfig(await local)}`,
      ),
    ),
    part('data-directory.json', "entries, free space, the certificate's dates, the agent's process", async () =>
      safeJson(await directoryFacts(await directory)),
    ),
    part('members.json', 'the members with their versions and tags', async () =>
      safeJson((await api.json('GET /v1/members', { signal })).members.map(withSafeTags)),
    ),
    part('doctor.json', "the doctor's report", async () => safeJson(await api.json('POST /v1/doctor', { body: {}, signal }))),
    part('deliveries.json', 'the last deliveries ordered here', async () =>
      safeJson((await api.json('GET /v1/deliveries', { signal })).deliveries.slice(-MAX_DELIVERIES).map(summaryOf)),
    ),
    part('metrics.txt', 'all metrics', async () =>
      (await readText(await api.bytes('GET /metrics', { signal }))).split('\n').map(safeText).join('\n'),
    ),
    part('log-agent.txt', "the last lines of the log, from the agent's memory", async () => safeLog((await inside).log), early),
    part('log-journal.txt', `the journal of the unit ${safeText(unit)}`, async () => safeLog(await journalLines(unit, signal))),
    ownLog.then((path) => (path === undefined ? undefined : logPart('log-file.txt', path))),
    olderLog.then((path) => (path === undefined ? undefined : logPart('log-file-older.txt', path))),
    ...order.logs.map((log, index) => logPart(`log-${index + 1}.txt`, log)),
  ]
  return (await Promise.all(parts)).filter((one) => one !== undefined)
}

function withSafeTags<T extends { readonly tags: Readonly<Record<string, string>> }>(node: T): T {
  return { ...node, tags: safeTags(node.tags) }
}

/** Receipts hold the output of hooks, so a failure shows only its code. */
function summaryOf(delivery: DeliveryInfo): object {
  const { id, state, driver, source, selector, dest, totalBytes, sentBytes, createdAt, endedAt, rollout, members } = delivery
  const open = members.filter(({ receipt }) => receipt?.status !== 'done')
  return {
    ...{ id, state, driver, source, selector, dest, totalBytes, sentBytes, createdAt, endedAt, rollout, error: delivery.error?.code },
    members: members.length,
    done: members.length - open.length,
    notDone: open.slice(0, MAX_FAILURES).map(({ name, receipt, ...member }) => ({
      name,
      state: receipt?.status ?? member.state,
      haveBytes: member.haveBytes,
      error: receipt?.error?.code,
    })),
  }
}

function reasonOf(error: unknown): string {
  if (isPolycastError(error, 'config-invalid')) return safeText(`${error.params['where']}: the option ${error.params['key']} is faulty`)
  return safeText(isPolycastError(error) ? error.message : explainError(error))
}

/**
 * `polycast kubernetes untaint` and `forget-deleted`, which the chart runs. Each keeps a table from the API's lists and events, and
 * works on it once a second. A step that fails stays in the table, and is tried again.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { milliseconds } from '../../arguments/duration.ts'
import type { Context } from '../../client/context.ts'
import { asFailure } from '../../client/failure.ts'
import { DeletedNodes } from './deleted-nodes.ts'
import { ownNamespace, patch, watch, type KubernetesObject, type Watcher } from './kubernetes-api.ts'
import { complain, mustBeInPod, say } from './pod-command.ts'

const TURN_MS = 1000
/** An agent that still runs this long after its node was deleted is left alone. */
const FORGETTING_MS = 600_000
/** The members are compared with the nodes after each list, and then this often: a seed that has just started may not know all members. */
const COMPARE_MS = 30_000

/** Removes a taint from each node once the agent's pod on it is ready, or the node has reached the time limit. Runs until it is stopped. */
export async function untaint(key: string, options: { readonly pods: string; readonly timeout: string }): Promise<number> {
  const limitMs = await milliseconds('--timeout', options.timeout)
  await mustBeInPod()
  const stop = new AbortController()
  const { signal } = stop
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => stop.abort())
  const tainted = new Map<string, { readonly index: number; readonly dueAt: number }>()
  /** Maps each ready pod to the node that it runs on. */
  const ready = new Map<string, string | undefined>()
  const nodes = watcherOf(tainted, ({ metadata: { name, creationTimestamp }, spec: { taints = [] } }) => {
    const index = taints.findIndex((taint) => taint.key === key)
    // The server's clock may be ahead of this machine's, so a creation time in the future counts as now.
    const dueAt = tainted.get(name)?.dueAt ?? Math.min(Date.parse(creationTimestamp), Date.now()) + limitMs
    return index < 0 ? undefined : { index, dueAt }
  })
  const pods = watcherOf(ready, ({ spec, status }) =>
    status?.conditions?.some((one) => one.type === 'Ready' && one.status === 'True') === true ? spec.nodeName : undefined,
  )
  const turn = async (): Promise<void> => {
    const served = new Set(tainted.size === 0 ? [] : ready.values())
    for (const [name, { index, dueAt }] of tainted) {
      if (!served.has(name) && Date.now() < dueAt) continue
      const path = `/spec/taints/${index}`
      const operations = [
        { op: 'test', path: `${path}/key`, value: key },
        { op: 'remove', path },
      ]
      const why = served.has(name) ? 'its agent is ready' : `its agent is not ready after ${options.timeout}`
      await patch(`/api/v1/nodes/${name}`, operations, signal).then(() => say(`${name} is open for pods: ${why}`), complain)
    }
  }
  const podsPath = `/api/v1/namespaces/${await ownNamespace()}/pods?labelSelector=${encodeURIComponent(options.pods)}&`
  await Promise.all([watch('/api/v1/nodes?', nodes, signal), watch(podsPath, pods, signal), inTurns(turn, signal)])
  return 0
}

/** Marks the member of each deleted node as having left, so that no delivery waits for it. Runs until it is stopped. */
export async function forgetDeleted(context: Context): Promise<void> {
  await mustBeInPod()
  const { interrupted: signal } = context
  const deleted = new DeletedNodes()
  /** The time of the next comparison with the members. It is Infinity while the nodes may be out of date. */
  let compareAt = Infinity
  const nodes: Watcher = {
    changed: ({ metadata }) => deleted.present(metadata.name),
    deleted: ({ metadata }) => deleted.deleted(metadata.name, Date.now()),
    listed(names) {
      deleted.listed(names, Date.now())
      compareAt = 0
    },
    failed(error) {
      compareAt = Infinity
      complain(error)
    },
  }
  const turn = async (): Promise<void> => {
    if (Date.now() >= compareAt) {
      compareAt = Date.now() + COMPARE_MS
      const list = await context.api.json('GET /v1/members').catch(complain)
      if (list !== undefined && compareAt !== Infinity) deleted.compare(list.members, Date.now())
    }
    for (const [name, at] of deleted.due) {
      const forgetting = context.api.json('POST /v1/members/{name}/forget', { path: { name }, body: {} })
      const refusal = await forgetting.then(() => undefined, asFailure)
      if (refusal === undefined) say(`${name} was deleted, and is marked as having left`)
      else if (Date.now() > at + FORGETTING_MS) complain(refusal.body.message)
      else if (refusal.body.code !== 'member-not-found') continue
      deleted.due.delete(name)
    }
  }
  await Promise.all([watch('/api/v1/nodes?', nodes, signal), inTurns(turn, signal)])
}

/** Returns a watcher that keeps `table` up to date with `valueOf` of each object. Objects without a value are left out. */
function watcherOf<Value>(table: Map<string, Value>, valueOf: (object: KubernetesObject) => Value | undefined): Watcher {
  return {
    changed(object) {
      const value = valueOf(object)
      if (value === undefined) table.delete(object.metadata.name)
      else table.set(object.metadata.name, value)
    },
    deleted: ({ metadata }) => table.delete(metadata.name),
    listed(names) {
      for (const name of table.keys()) if (!names.has(name)) table.delete(name)
    },
    failed: complain,
  }
}

async function inTurns(turn: () => Promise<void>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) await delay(TURN_MS, undefined, { signal }).then(turn, () => undefined)
}

/**
 * A data node in the test's own thread, with a real store and real links. It ends with its test.
 *
 * The machine's load decides nothing here: the node's timeouts expire only when the test moves their clock, or lowers them in the settings.
 * Its swarms keep their trees, whatever the judge finds.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { overruleJudges } from '../../../../core/swarm/judging/testing/overruled-judge.ts'
import { MemoryBudget } from '../../../../system/memory/memory-budget.ts'
import { ThreadClaims } from '../../../../system/memory/thread-claims.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import type { Remote } from '../../../../system/threads/thread-port.ts'
import { DataNode } from '../data-node.ts'
import type { DataNodeOwner, WorkerOptions } from '../data-plane-protocol.ts'
import type { CompletedTransfer, Ticket } from '../data-plane.ts'
import { loopbackSettings } from './plane-settings.ts'

export interface TestNode {
  readonly node: DataNode
  readonly address: string
  readonly directory: string
  readonly logged: string[]
  readonly timeouts: ManualClock
  readonly budget: MemoryBudget
  /** The capacity of the budget, which a test may change. */
  readonly memory: { bytes: number }
}

/** The open nodes share one overruling, since the judges of a thread have one class. */
let openNodes = 0
let restoreJudges = (): void => undefined

/** An owner that keeps the log and the budget, and answers no call of another node. */
export function ownerOf(logged: string[], budget: MemoryBudget = new MemoryBudget(() => Infinity)): Remote<DataNodeOwner> {
  const claims = new ThreadClaims(budget)
  const tell = (method: string, ...args: unknown[]): void => {
    if (method === 'releaseMemory') claims.release(args[0] as number)
    if (method === 'log') logged.push(args[1] as string)
  }
  const call = (method: string, ...args: unknown[]): Promise<never> =>
    method === 'holdMemory' ? (claims.hold(...(args as Parameters<ThreadClaims['hold']>)) as never) : new Promise(() => undefined)
  return { call, tell }
}

export async function openNode(
  t: TestContext,
  name: string,
  settings: Partial<WorkerOptions> = {},
  parent: string = tmpdir(),
): Promise<TestNode> {
  const directory = await mkdtemp(join(parent, 'polycast-node-'))
  const logged: string[] = []
  const memory = { bytes: Infinity }
  const budget = new MemoryBudget(() => memory.bytes)
  const timeouts = new ManualClock()
  const node = new DataNode({ ...loopbackSettings(join(directory, 'data'), name), ...settings }, ownerOf(logged, budget), timeouts)
  if (openNodes++ === 0) restoreJudges = overruleJudges()
  t.after(async () => {
    if (--openNodes === 0) restoreJudges()
    await node.close()
    await rm(directory, { recursive: true, force: true })
  })
  return { node, address: `127.0.0.1:${(await node.start()).swarmPort}`, directory, logged, timeouts, budget, memory }
}

export function fetch({ node }: TestNode, ticket: Ticket, signal: AbortSignal = new AbortController().signal): Promise<CompletedTransfer> {
  return node.fetching.fetch(ticket, {}, () => undefined, signal)
}

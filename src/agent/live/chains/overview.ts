/** Lists the topics or streams of the cluster for the operator, with their publishers, listeners and figures. */
import { asPolycastError } from '../../../system/errors.ts'
import { CHAIN_FIGURES, type ChainFigures, type ChainKind } from './chain-messages.ts'
import type { Chains } from './chains.ts'
import type { ChainInfo } from './chain-info.ts'

/** The most nodes that are asked for their figures, publishers first. */
const MAX_ASKED = 256
const TIMEOUT_MS = 3000

export async function overview(chains: Chains, kind: ChainKind, pattern: string): Promise<ChainInfo[]> {
  const { directory } = chains.host
  const up = [...directory.patterns(kind).keys()].filter((node) => directory.isUp(node)).toSorted()
  const listed = directory.find(kind, pattern).map((one) => ({ ...one, nodes: up.filter((node) => directory.listens(node, one.head)) }))
  const involved = new Set([...listed.map(({ publisher }) => publisher), ...listed.flatMap(({ nodes }) => nodes)])
  const asked = [...involved].filter((node) => directory.isUp(node)).slice(0, MAX_ASKED)
  const figures = new Map(await Promise.all(asked.map(async (node) => [node, await figuresOf(chains, node)] as const)))
  const infos = listed.map(({ publisher, head: { name, epoch, parts, isLive, waiting }, nodes }): ChainInfo => {
    const own = figures.get(publisher)?.get(epoch)
    const running = kind === 'stream' ? (isLive ? 'live' : (waiting ?? 'ended')) : parts.length > 0 ? 'busy' : 'quiet'
    const listeners = nodes.map((node) => {
      const theirs = figures.get(node)?.get(epoch)
      if (theirs === undefined) return { node }
      const { readers, delayMs, skipped, trouble } = theirs
      return { node, readers, delayMs, skipped, trouble }
    })
    const state = directory.isUp(publisher) ? running : 'down'
    return { name, publisher, epoch, state, ...(own && { lastSeq: own.lastSeq, bytesPerSec: own.bytesPerSec }), listeners }
  })
  return infos.toSorted((a, b) => a.name.localeCompare(b.name) || a.publisher.localeCompare(b.publisher))
}

async function figuresOf({ host: { calls, log } }: Chains, name: string): Promise<ReadonlyMap<string, ChainFigures>> {
  try {
    const figures = await calls.call({ name }, CHAIN_FIGURES, {}, { timeoutMs: TIMEOUT_MS })
    return new Map(figures.map((one) => [one.epoch, one]))
  } catch (error) {
    log.debug({ member: name, reason: asPolycastError(error).message }, 'a member did not tell its figures')
    return new Map()
  }
}

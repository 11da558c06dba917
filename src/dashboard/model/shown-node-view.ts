/** The chosen node in words: its receipt, its peers and its chunks. */
import type { ShownNode } from '../../agent/operations/board/board-data.ts'
import type { SwarmDetail } from '../../agent/transfer/data-plane/data-plane.ts'
import type { Receipt } from '../../agent/deliveries/orders/delivery-info.ts'
import { formatBytes, formatDuration } from '../../core/lib/quantities.ts'
import { countText, factsOf, numberText, rateText, timeText, type Fact, type NodeState } from './view-words.ts'
import { stateWords, type Square } from './zones-view.ts'

export interface NodeView {
  readonly name: string
  readonly state: NodeState
  readonly stateWords: string
  readonly facts: readonly Fact[]
  readonly receipt: ReceiptView | undefined
  /** Undefined where the node has told nothing; then `problem` says why. */
  readonly swarm: SwarmView | undefined
  readonly problem: string | undefined
}

export interface ReceiptView {
  readonly facts: readonly Fact[]
  readonly error: { readonly message: string; readonly advice: string } | undefined
  /** The output of its hooks. */
  readonly output: string
}

export interface SwarmView {
  readonly getsFrom: readonly Flow[]
  readonly givesTo: readonly Flow[]
  /** `and 3 more peers`; empty if all are listed. */
  readonly more: string
  /** `412 of 800` */
  readonly chunks: string
  /** From 0 for a part of the content that is missing to 9 for one that is whole. */
  readonly parts: readonly number[]
}

/** Bytes from or to a peer. Multicast and the node's own disk count as providers, too. */
export interface Flow {
  readonly name: string
  readonly isNode: boolean
  readonly bytes: string
  /** The size of this flow relative to the largest in its list, from 0 to 1. */
  readonly share: number
}

/** `square` is undefined for a name that no node has. */
export function nodeViewOf(node: ShownNode, square: Square | undefined, hasDelivery: boolean): NodeView {
  const { name, address, version, tags, haveBytes, bytesPerSec, leftMs, receipt, swarm, problem } = node
  return {
    name,
    state: square?.state ?? 'left',
    stateWords: square === undefined ? 'not a member' : stateWords(square.state, hasDelivery),
    facts: factsOf({
      Has: receipt === undefined && haveBytes !== undefined && formatBytes(haveBytes) + (square?.percent ? ` (${square.percent} %)` : ''),
      Rate: bytesPerSec !== undefined && rateText(bytesPerSec),
      'Time left': leftMs !== undefined && timeText(leftMs),
      Role: square?.outbound === undefined ? square?.isSeed === true && 'seed' : 'outbound member',
      Site: square?.outbound?.site,
      Through: square?.outbound?.seed,
      Address: address,
      Tags: tags.join(' '),
      Version: version,
    }),
    receipt: receipt && receiptViewOf(receipt),
    swarm: swarm && swarmViewOf(swarm),
    problem,
  }
}

function receiptViewOf(receipt: Receipt): ReceiptView {
  const { status, error, path, previousPath, receivedBytes, reusedBytes, durationMs, files, hook, rollbackHook } = receipt
  return {
    facts: factsOf({
      Result: error === undefined ? status : `${status}: ${error.code}`,
      Took: formatDuration(durationMs),
      Received: formatBytes(receivedBytes),
      'Had before': reusedBytes > 0 && formatBytes(reusedBytes),
      Path: path,
      'Path before': previousPath,
      Files:
        files && `${numberText(files.written)} written, ${numberText(files.unchanged)} unchanged, ${numberText(files.removed)} removed`,
      Hook: hook && `${hook.name}: ${hook.problem ?? 'succeeded'}`,
      'Hook on the way back': rollbackHook && (rollbackHook.problem ?? 'succeeded'),
    }),
    error,
    output: [hook, rollbackHook].flatMap((run) => run?.output.trimEnd() || []).join('\n'),
  }
}

function swarmViewOf({ peers, unlistedPeers, multicastBytes, reusedBytes, chunkCount, haveChunks, parts }: SwarmDetail): SwarmView {
  const others = [
    { name: 'multicast', isNode: false, bytes: multicastBytes },
    { name: 'its own disk', isNode: false, bytes: reusedBytes },
  ]
  return {
    getsFrom: flowsOf([...peers.map(({ name, receivedBytes }) => ({ name, isNode: true, bytes: receivedBytes })), ...others]),
    givesTo: flowsOf(peers.map(({ name, sentBytes }) => ({ name, isNode: true, bytes: sentBytes }))),
    more: unlistedPeers === 0 ? '' : `and ${countText(unlistedPeers, 'more peer')} with fewer bytes`,
    chunks: `${numberText(haveChunks)} of ${numberText(chunkCount)}`,
    parts: Array.from(parts, Number),
  }
}

function flowsOf(all: readonly { name: string; isNode: boolean; bytes: number }[]): Flow[] {
  const flows = all.filter(({ bytes }) => bytes > 0).toSorted((a, b) => b.bytes - a.bytes)
  return flows.map(({ name, isNode, bytes }) => ({ name, isNode, bytes: formatBytes(bytes), share: bytes / flows[0]!.bytes }))
}

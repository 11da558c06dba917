/**
 * Decides which discovered nodes may be joined: agents with the same cluster name and, if there is a key, the same key. This file has an
 * agent's description of itself on the LAN, and the proof that it is genuine. docs/specs/09-discovery.md §3.
 *
 * A proof covers only facts that stay true: the names of cluster and node, an address and a port. So it needs no clock. A replayed proof
 * only leads to the address that the key's holder named.
 */
import { equalBytes, fromHex, toHex, utf8Decode } from '../../lib/bytes.ts'
import { Writer } from '../../wire/writer.ts'
import type { FoundService } from './mdns-browser.ts'

/** Where the gossip of a node is reached. */
export interface DiscoveredEndpoint {
  /** 4 or 16 bytes. */
  readonly address: Uint8Array
  readonly port: number
}

export interface Discovered {
  readonly node: string
  /** Never empty. */
  readonly endpoints: readonly DiscoveredEndpoint[]
}

/** Operations with the cluster's key. None of them throws. */
export interface DiscoveryKey {
  /** A 16-byte MAC of the message. */
  prove(message: Uint8Array): Uint8Array
  /** Checks a MAC against every accepted key. There are several while keys are being changed. */
  check(message: Uint8Array, proof: Uint8Array): boolean
  seal(plaintext: Uint8Array, associated: Uint8Array): Uint8Array
  /** Undefined if no accepted key sealed it. */
  open(sealed: Uint8Array, associated: Uint8Array): Uint8Array | undefined
  /** A fixed pseudonym for a name. Strangers can tell two pseudonyms apart, but cannot read them. */
  conceal(name: string): string
  /** The name behind a pseudonym; undefined if no accepted key made it. */
  reveal(word: string): string | undefined
}

/** The cluster that a node belongs to. */
export interface ClusterIdentity {
  /** The cluster's name, or `NAME/LABEL` if gossip has a label. */
  readonly cluster: string
  /** Undefined in a cluster without encryption. */
  readonly key: DiscoveryKey | undefined
  /** With a key, names are never sent in the clear, not even by DNS-SD. */
  readonly isNameless?: boolean
}

/** Why a discovered node is not joined. */
export type Stranger = 'another cluster' | 'another key' | 'not understood'

export const POLYCAST_SERVICE: readonly string[] = ['_polycast', '_tcp']
/** The version of the format of TXT records and beacons. */
export const DISCOVERY_VERSION = 1
export const MAX_NODE_BYTES = 255
export const PROOF_BYTES = 16

/** The name under which a node appears on the LAN. */
export function spokenName(node: string, { key, isNameless = false }: ClusterIdentity): string {
  return isNameless && key !== undefined ? key.conceal(node) : node
}

/** The TXT record of a node: `txtvers`, `cluster`, `node`, and a proof for each address. There is one address per family. */
export function describeNode(node: string, endpoints: readonly DiscoveredEndpoint[], identity: ClusterIdentity): string[] {
  const { cluster, key, isNameless = false } = identity
  const spokenCluster = isNameless && key !== undefined ? toHex(key.prove(clusterClaim(cluster))) : cluster
  const texts = [`txtvers=${DISCOVERY_VERSION}`, `cluster=${spokenCluster}`, `node=${spokenName(node, identity)}`]
  if (key === undefined) return texts
  return [...texts, ...endpoints.map((endpoint) => `${proofName(endpoint)}=${toHex(key.prove(claim(cluster, node, endpoint)))}`)]
}

/** Reads a found service as a node of this cluster. With a key, addresses without a valid proof are left out. */
export function readNode(
  { txt, port, addresses }: FoundService,
  { cluster, key, isNameless = false }: ClusterIdentity,
): Discovered | Stranger {
  const values = valuesOf(txt)
  const spoken = values.get('node') ?? ''
  if (values.get('txtvers') !== String(DISCOVERY_VERSION) || spoken === '' || spoken.length > MAX_NODE_BYTES || port === 0)
    return 'not understood'
  const isHidden = isNameless && key !== undefined
  const spokenCluster = values.get('cluster') ?? ''
  const isOurs = isHidden ? key.check(clusterClaim(cluster), fromHex(spokenCluster) ?? new Uint8Array(0)) : spokenCluster === cluster
  if (!isOurs) return 'another cluster'
  const node = isHidden ? key.reveal(spoken) : spoken
  if (node === undefined) return 'another key'
  const endpoints = addresses.map((address) => ({ address, port }))
  const hasProof = values.has('p4') || values.has('p6')
  if (key === undefined) return hasProof ? 'another key' : { node, endpoints }
  const proved = endpoints.filter((endpoint) => {
    const proof = fromHex(values.get(proofName(endpoint)) ?? '')
    return proof?.length === PROOF_BYTES && key.check(claim(cluster, node, endpoint), proof)
  })
  return proved.length === 0 ? 'another key' : { node, endpoints: proved }
}

/** The facts about an agent that a machine without its cluster's key can read. Nothing proves them. */
export interface Outside {
  readonly isSecured: boolean
  /** The port at which a seed admits machines. */
  readonly joinPort: number | undefined
}

/** Undefined if the service is not understood. */
export function readOutside({ txt }: FoundService): Outside | undefined {
  const values = valuesOf(txt)
  if (values.get('txtvers') !== String(DISCOVERY_VERSION)) return undefined
  const port = Number(values.get('join'))
  return {
    isSecured: (values.has('p4') || values.has('p6')) && fromHex(values.get('cluster') ?? '')?.length === PROOF_BYTES,
    joinPort: Number.isInteger(port) && port > 0 && port <= 0xffff ? port : undefined,
  }
}

export function isSameEndpoint(a: DiscoveredEndpoint, b: DiscoveredEndpoint): boolean {
  return a.port === b.port && equalBytes(a.address, b.address)
}

function valuesOf(txt: readonly Uint8Array[]): Map<string, string> {
  const values = new Map<string, string>()
  for (const bytes of txt) {
    const [, name, value] = /^([^=]+)=(.*)$/s.exec(utf8Decode(bytes) ?? '') ?? []
    // RFC 6763 §6.4: keys ignore case, and the first of several equal keys counts.
    if (name !== undefined && !values.has(name.toLowerCase())) values.set(name.toLowerCase(), value!)
  }
  return values
}

function proofName({ address }: DiscoveredEndpoint): string {
  return address.length === 4 ? 'p4' : 'p6'
}

/** text "polycast discovery cluster", text cluster. */
function clusterClaim(cluster: string): Uint8Array {
  const writer = new Writer(64)
  writer.text('polycast discovery cluster')
  writer.text(cluster)
  return writer.finish()
}

/** text "polycast discovery", text cluster, text node, varint length and address, u16 port. */
function claim(cluster: string, node: string, { address, port }: DiscoveredEndpoint): Uint8Array {
  const writer = new Writer(128)
  writer.text('polycast discovery')
  writer.text(cluster)
  writer.text(node)
  writer.lengthBytes(address)
  writer.u16(port)
  return writer.finish()
}

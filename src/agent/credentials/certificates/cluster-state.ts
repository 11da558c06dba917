/**
 * The state that all members of a secured cluster share: its authorities, the revocations, and the keys of gossip. A seed changes the state
 * and signs all of it with the authority's key. So members can pass it on but cannot alter it.
 */
import { createPrivateKey, sign, verify, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readKeyFile } from '../keys/gossip-key-file.ts'
import { fail } from '../../../system/errors.ts'
import { noteKeyHolders, readKeyHolders } from './key-holders.ts'
import { pemsOf } from './read-material.ts'
import { vouchedFor } from './peer-check.ts'
import { mergeRevocations } from './revocations.ts'
import type { TrustFiles } from './trust-files.ts'

export interface ClusterState {
  /** Ms since 1970, always later than in the previous state. Of two states the later one wins. */
  readonly changedAt: number
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
  /** Certificates by which an authority vouches for the one after it, PEM, the newest first. */
  readonly bridges: readonly string[]
  /** Lines of the log of revocations. */
  readonly revocations: readonly string[]
  /** Base64, the primary one first. */
  readonly gossipKeys: readonly string[]
  /** The machines that have ever had an authority's key. */
  readonly keyHolders: readonly string[]
}

export interface SignedState {
  /** JSON. */
  readonly state: string
  /** Base64. */
  readonly signature: string
}

/** This prefix keeps a signature made for another purpose from passing as that of a state. */
const PURPOSE = 'polycast cluster state\n'

/** Reads the state from a node's files. */
export async function readState(files: TrustFiles): Promise<ClusterState> {
  // The keys of gossip are read here only for their checksum.
  const [changed, authorities, certificates, revoked] = await Promise.all(
    (['changed', 'authorities.pem', 'node.pem', 'revoked', 'gossip-keys'] as const).map((name) => files.read(name)),
  )
  return {
    changedAt: Number(changed),
    authorities: pemsOf(authorities!),
    bridges: pemsOf(certificates!).slice(1),
    revocations: linesOf(revoked!),
    gossipKeys: existsSync(files.path('gossip-keys'))
      ? readKeyFile(files.path('gossip-keys')).map((key) => Buffer.from(key).toString('base64'))
      : [],
    keyHolders: await readKeyHolders(files),
  }
}

/** The state as a limited member gets it. */
export function withoutKeys(state: ClusterState): ClusterState {
  return { ...state, gossipKeys: [] }
}

/** @param key an authority's private key, PEM */
export function signState(state: ClusterState, key: string): SignedState {
  const text = JSON.stringify(state)
  return { state: text, signature: sign('sha256', Buffer.from(PURPOSE + text), createPrivateKey(key)).toString('base64') }
}

/** Returns the state if a known authority has signed it, or one that known authorities vouch for. Errors: certificate-foreign. */
export function openState({ state, signature }: SignedState, authorities: readonly string[]): ClusterState {
  const opened = JSON.parse(state) as ClusterState
  const known = authorities.map((pem) => new X509Certificate(pem))
  const bridges = opened.bridges.map((pem) => new X509Certificate(pem))
  const signed = Buffer.from(PURPOSE + state)
  const isGenuine = [...known, ...vouchedFor(bridges, known)].some(({ publicKey }) =>
    verify('sha256', signed, publicKey, Buffer.from(signature, 'base64')),
  )
  if (!isGenuine) throw fail('certificate-foreign', { name: 'the signer of a change to the cluster' })
  return opened
}

/**
 * Writes a state to a node's files, unless they hold a later one. Revocations and key holders are added either way. Returns whether
 * anything changed that connections depend on.
 */
export async function adoptState(files: TrustFiles, state: ClusterState): Promise<boolean> {
  const before = await readState(files)
  const hasAdded = await addRevocations(files, state.revocations)
  await noteKeyHolders(files, state.keyHolders)
  if (state.changedAt <= before.changedAt) return hasAdded
  await files.write('authorities.pem', state.authorities.join(''))
  // A seed that has lost its file tells no keys, and a member could not start without any.
  if (state.gossipKeys.length > 0 && state.gossipKeys.join() !== before.gossipKeys.join())
    await files.write('gossip-keys', `${JSON.stringify(state.gossipKeys)}\n`)
  await files.write('changed', String(state.changedAt))
  return true
}

/** Adds lines to a node's log of revocations, and drops the replacements that are needless now. Returns whether any line was new. */
export async function addRevocations(files: TrustFiles, told: readonly string[]): Promise<boolean> {
  const known = new Set(linesOf(await files.read('revoked')))
  if (told.every((line) => known.has(line))) return false
  const merged = mergeRevocations([...known], told)
  const added = merged.filter((line) => !known.has(line))
  if (merged.length === known.size + added.length) await files.add('revoked', added)
  else await files.write('revoked', merged.map((line) => `${line}\n`).join(''))
  return added.length > 0
}

function linesOf(log: string): string[] {
  return log.split(/\r?\n/).filter((line) => line !== '')
}

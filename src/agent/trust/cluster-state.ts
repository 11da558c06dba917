/**
 * What all members of a secured cluster know alike: its authorities, whose certificates count no more, and the keys of gossip. A seed changes
 * it and signs the whole with the authority's key, so that members can pass it on to each other without being able to change it.
 */
import { createPrivateKey, sign, verify, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readKeyFile } from '../gossip/key-file.ts'
import { fail } from '../errors.ts'
import { pemsOf } from './read-material.ts'
import { vouchedFor } from './peer-check.ts'
import type { TrustFiles } from './trust-files.ts'

export interface ClusterState {
  /** Ms since 1970, and always later than that of the state before: of two the later one counts. */
  readonly changedAt: number
  /** PEM, the newest first. */
  readonly authorities: readonly string[]
  /** Certificates by which an authority vouches for the one after it, PEM, the newest first. */
  readonly bridges: readonly string[]
  /** Lines of the log of revocations. */
  readonly revocations: readonly string[]
  /** Base64, the primary one first. */
  readonly gossipKeys: readonly string[]
}

export interface SignedState {
  /** JSON. */
  readonly state: string
  /** Base64. */
  readonly signature: string
}

/** Keeps the signature from being one of something else. */
const PURPOSE = 'polycast cluster state\n'

/** The state as the files of a node have it. */
export async function readState(files: TrustFiles): Promise<ClusterState> {
  const [changed, authorities, certificates, revoked] = await Promise.all(
    (['changed', 'authorities.pem', 'node.pem', 'revoked'] as const).map((name) => files.read(name)),
  )
  return {
    changedAt: Number(changed),
    authorities: pemsOf(authorities!),
    bridges: pemsOf(certificates!).slice(1),
    revocations: revoked!.split('\n').filter((line) => line !== ''),
    gossipKeys: existsSync(files.path('gossip-keys'))
      ? readKeyFile(files.path('gossip-keys')).map((key) => Buffer.from(key).toString('base64'))
      : [],
  }
}

/** @param key that of an authority, PEM */
export function signState(state: ClusterState, key: string): SignedState {
  const text = JSON.stringify(state)
  return { state: text, signature: sign('sha256', Buffer.from(PURPOSE + text), createPrivateKey(key)).toString('base64') }
}

/** The state, where an authority has signed it that is known, or that those known vouch for. Errors: certificate-foreign. */
export function openState({ state, signature }: SignedState, authorities: readonly string[]): ClusterState {
  const opened = JSON.parse(state) as ClusterState
  const known = authorities.map((pem) => new X509Certificate(pem))
  const bridges = opened.bridges.map((pem) => new X509Certificate(pem))
  const signed = Buffer.from(PURPOSE + state)
  const isGenuine = [...known, ...vouchedFor(bridges, known)].some(({ publicKey }) =>
    verify('sha256', signed, publicKey, Buffer.from(signature, 'base64')),
  )
  if (!isGenuine) throw fail('certificate-foreign', { name: 'whoever has changed the cluster' })
  return opened
}

/** Writes a state into the files of a node, unless they have a later one; says whether anything is new. Revocations are kept either way. */
export async function adoptState(files: TrustFiles, state: ClusterState): Promise<boolean> {
  const before = await readState(files)
  const added = state.revocations.filter((line) => !before.revocations.includes(line))
  await files.add('revoked', added)
  if (state.changedAt <= before.changedAt) return added.length > 0
  await files.write('authorities.pem', state.authorities.join(''))
  if (state.gossipKeys.join() !== before.gossipKeys.join()) await files.write('gossip-keys', `${JSON.stringify(state.gossipKeys)}\n`)
  await files.write('changed', String(state.changedAt))
  return true
}

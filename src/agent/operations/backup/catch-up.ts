/**
 * Brings the trust files of a restored seed up to date before its agent starts (docs/specs/15-trust.md §6).
 *
 * Other nodes ask a seed at each start, but the only seed has nobody to ask. With the backup's state it would renew the certificates of
 * machines that were revoked since, and could not read the members' gossip. So it asks members that the operator names.
 */
import { X509Certificate } from 'node:crypto'
import { formatAddress } from '../../../system/network/addresses.ts'
import { asPolycastError, fail } from '../../../system/errors.ts'
import { CLOCK_TOLERANCE_MS } from '../../credentials/certificates/certificates.ts'
import { adoptState, readState } from '../../credentials/certificates/cluster-state.ts'
import type { ClusterState } from '../../credentials/certificates/cluster-state.ts'
import { Issuer } from '../../credentials/certificates/issuer.ts'
import { requestRenewal, requestState } from '../../credentials/certificates/join-client.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { identityOf } from '../../credentials/certificates/peer-check.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { replacementTest } from '../../credentials/certificates/revocations.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { keepEnrolment, newGossipKey } from '../../security/trust/secure-node.ts'

/** The nodes that know what has changed since the backup. */
export interface Witnesses {
  /** Members to ask. All of them must answer. The operator names them, because a seed that the backup knows may have been revoked since. */
  readonly ask: readonly SwarmPlace[]
  /** The operator says that there is nobody to ask. */
  readonly isAlone: boolean
}

export interface CaughtUp {
  /** The names of the members that have answered. */
  readonly from: readonly string[]
  /** The names of the machines and tokens that were revoked after the backup. */
  readonly revoked: readonly string[]
}

/** Does nothing unless the directory is that of a secured cluster's seed. Errors: restore-unconfirmed, restore-twin, those of the disk. */
export async function catchUp(directory: string, { ask, isAlone }: Witnesses): Promise<CaughtUp | undefined> {
  if (isAlone || !(await new Issuer(directory).isSeed())) return undefined
  const files = new TrustFiles(directory)
  const backedUp = await readState(files)
  const before = new Set(backedUp.revocations)
  /** The time of the latest state whose keys of gossip are known. */
  let keyedAt = backedUp.changedAt
  const from: string[] = []
  const reasons: string[] = []
  for (const place of ask) {
    try {
      const { name, state } = await learnFrom(place, files)
      from.push(name)
      if (state.gossipKeys.length > 0) keyedAt = Math.max(keyedAt, state.changedAt)
    } catch (raw) {
      const error = asPolycastError(raw)
      if (error.code === 'restore-twin' || error.code === 'no-space') throw error
      const reason = error.code === 'seed-unreachable' ? String(error.params['reason']) : error.message.replace(/\.$/, '')
      reasons.push(`${formatAddress(place.host, place.port)}: ${reason}`)
    }
  }
  if (from.length === 0 || reasons.length > 0) throw fail('restore-unconfirmed', { reason: reasons.join('; ') || 'no member was named' })
  const state = await readState(files)
  // Limited members have no keys to tell, and a machine that was revoked since knows those of the backup. So the seed makes a new key, and
  // the other members get it at their next renewal.
  if (state.changedAt > keyedAt)
    await adoptState(files, { ...state, changedAt: Math.max(Date.now(), state.changedAt + 1), gossipKeys: [newGossipKey()] })
  const { revocations } = state
  const isReplacement = replacementTest(revocations)
  const added = revocations.filter((line) => !before.has(line) && !isReplacement(line))
  return { from, revoked: [...new Set(added.map((line) => line.split(' ')[1] ?? ''))] }
}

/** Returns the member's name, and the state that it has told. */
async function learnFrom(place: SwarmPlace, files: TrustFiles): Promise<{ name: string; state: ClusterState }> {
  const material = await readMaterial(files.dataDirectory)
  if (material === undefined) throw fail('not-secured', {})
  const { state, member } = await requestState(place, material)
  if (member.name === identityOf(new X509Certificate(material.certificate))?.name)
    throw fail('restore-twin', { name: member.name, address: formatAddress(place.host, place.port) })
  // A seed signs its answer, and has the key of a new authority.
  if (member.role === 'seed') await keepEnrolment(files, await requestRenewal(place, material), material.authorities)
  await adoptUnsigned(files, state)
  return { name: member.name, state }
}

/** No signature covers a member's answer. So the answer may end the trust in an authority, but never add one. */
async function adoptUnsigned(files: TrustFiles, told: ClusterState): Promise<void> {
  const own = await readState(files)
  const isCurrent = told.changedAt >= own.changedAt
  if (isCurrent && told.authorities[0] !== own.authorities[0])
    throw new Error('the authority was replaced after the backup, and only a later backup or another seed has the new key')
  const changedAt = Math.min(told.changedAt, Date.now() + CLOCK_TOLERANCE_MS)
  await adoptState(files, { ...told, changedAt, authorities: own.authorities.filter((pem) => told.authorities.includes(pem)) })
  // `polycast keys` changes the keys without a new state.
  if (isCurrent && told.gossipKeys.length > 0) await files.write('gossip-keys', `${JSON.stringify(told.gossipKeys)}\n`)
}

/**
 * Makes a node a member of a secured cluster: either the first one of a new cluster, or a further one that joins with a token. The files
 * are written to a temporary folder, which is then renamed into place. So a node has either all of them or none.
 */
import { createPublicKey, randomBytes, X509Certificate } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import { formatAddress } from '../../../system/network/addresses.ts'
import { fail, isPolycastError } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import { DEFAULT_GOSSIP_PORT } from '../../cluster/gossip/joining/joins.ts'
import { issue, makeAuthority, makeKey } from '../../credentials/certificates/certificates.ts'
import { adoptState, openState } from '../../credentials/certificates/cluster-state.ts'
import { checkName, hasNewestKey } from '../../credentials/certificates/issuer.ts'
import type { Enrolment, Issuer } from '../../credentials/certificates/issuer.ts'
import { requestJoin, requestRenewal } from '../../credentials/certificates/join-client.ts'
import type { SwarmPlace } from '../../credentials/certificates/join-client.ts'
import { prepareJoin, useReserve } from '../../credentials/certificates/join-folder.ts'
import { authorityHash, makeJoinToken, readJoinToken } from '../../credentials/certificates/join-token.ts'
import type { JoinToken } from '../../credentials/certificates/join-token.ts'
import { noteKeyHolders } from '../../credentials/certificates/key-holders.ts'
import type { TrustMaterial } from '../../credentials/certificates/material.ts'
import { hasSeedRole, identityOf } from '../../credentials/certificates/peer-check.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { keepGiven, keepSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import type { SeedPlace } from '../../credentials/certificates/seed-places.ts'
import { hashOfSecret } from '../../credentials/certificates/token-log.ts'
import type { MadeToken } from '../../credentials/certificates/token-log.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'

/** The default lifetime of a token. */
export const TOKEN_LIFETIME_MS = 86_400_000
/** The token that a new cluster prints. Nobody has asked for it, and it stays on the screen or in a log, so it ends within an hour. */
export const FIRST_INVITATION: Invitation = { role: 'node', lifetimeMs: 3_600_000 }
const GOSSIP_KEY_BYTES = 32

/** A new key of gossip, base64. */
export function newGossipKey(): string {
  return randomBytes(GOSSIP_KEY_BYTES).toString('base64')
}

/**
 * Creates a cluster. `place` is the address of its first seed. If the operator has given it, the commands for later machines name it too.
 * Errors: bad-request, already-secured, data-dir-unusable, no-space.
 */
export async function beginCluster(dataDirectory: string, name: string, place: SeedPlace, isGiven: boolean = false): Promise<void> {
  checkName(name)
  const former = await readMaterial(dataDirectory)
  if (former !== undefined) throw fail('already-secured', { path: new TrustFiles(dataDirectory).directory, name: nameOf(former) })
  const files = await newFolder(dataDirectory)
  const now = Date.now()
  const authority = makeAuthority(now)
  const key = makeKey()
  const owner = { name, role: 'seed' } as const
  await files.write('authorities.pem', authority.certificate)
  await files.write('authority.key', authority.key)
  await files.write('node.key', key)
  await files.write('node.pem', issue(authority, { publicKey: createPublicKey(key), owner, now, addresses: [place.host] }))
  await files.write('gossip-keys', `${JSON.stringify([newGossipKey()])}\n`)
  await files.write('changed', String(now))
  await files.write('names', `${name} ${new Date(now).toISOString()}\n`)
  await noteKeyHolders(files, [name])
  await keepSeedPlaces(files, [place])
  if (isGiven) await keepGiven(files, 'address', [{ host: place.host, port: place.swarmPort }])
  await files.takePlace()
}

/** The terms of a join token, as a seed's operator sets them. */
export interface Invitation {
  readonly role: 'node' | 'seed'
  readonly name?: string
  readonly uses?: number
  readonly lifetimeMs?: number
  readonly group?: string
  readonly tags?: Readonly<Record<string, string>>
  readonly memberLimits?: MadeToken['memberLimits']
  readonly resetsRights?: boolean
}

/** Makes a token by which machines join. `keep` is given its terms and the hash of its secret. Errors: not-a-seed, data-dir-unusable. */
export async function invite(
  issuer: Issuer,
  invitation: Invitation,
  keep: (made: MadeToken, secretHash: string) => Promise<unknown> = (made, secretHash) => issuer.tokenLog.add(made, secretHash),
): Promise<{ id: string; token: string; expiresAt: number }> {
  await issuer.authority()
  if (invitation.name !== undefined) checkName(invitation.name)
  const { lifetimeMs = TOKEN_LIFETIME_MS, ...terms } = invitation
  const now = Date.now()
  // The token is dated after every revocation, even one by a seed whose clock is ahead. Otherwise it could not readmit the revoked machine.
  const createdAt = (await issuer.revokedNames()).values().reduce((time, revokedAt) => Math.max(time, revokedAt + 1), now)
  const expiresAt = now + lifetimeMs
  const [newest = ''] = await issuer.authorities()
  const token = makeJoinToken(newest)
  const id = randomBytes(4).toString('hex')
  await keep({ id, ...terms, authority: authorityHash(newest), createdAt, expiresAt }, hashOfSecret(readJoinToken(token).secret))
  return { id, token, expiresAt }
}

/** The terms on which a machine asks to join. Its name is `wish` if the operator gave one, and its usual `name` otherwise. */
export interface JoinTerms {
  readonly wish: string | undefined
  readonly name: string
  /** The machine is to be an outbound member, so a seed token is refused. */
  readonly isOutbound?: boolean
  /** The secrets of a machine that joins in another folder, to get a new name and a new key. */
  readonly former?: TrustMaterial
}

/** The result of joining. */
export interface Joined {
  /** The name that the seed has assigned. */
  readonly name: string
  /** False if the node was a member already. */
  readonly isNew: boolean
  /** Set if a seed token has turned a plain member into a seed. */
  readonly isPromoted?: boolean
  /** The seed that has answered, `host:port`. */
  readonly seed: string
  /** The folder to which the secrets of an earlier cluster were moved. */
  readonly former?: string
}

/** These errors concern only one seed, so the next seed is tried. */
const OF_ONE_SEED: readonly ErrorCode[] = [
  'seed-unreachable',
  'not-a-seed',
  'join-token-foreign',
  'overloaded',
  'shutting-down',
  'no-space',
]

/** These errors say that a node's certificate will never be renewed. */
const NO_MEMBER: readonly ErrorCode[] = ['certificate-revoked', 'certificate-replaced', 'certificate-lapsed']
/** A machine may boot before gossip has declared its predecessor dead. It asks again at this interval, for this long. */
const NAME_RETRY_MS = 1000
const NAME_WAIT_MS = 90_000

/**
 * Joins a cluster at the first of its seeds that can admit machines. Secrets of another cluster, or of one that has revoked this node, are
 * moved aside. Errors: those of `requestJoin` at the first seed, or the refusal of a later one; join-token-damaged.
 */
export async function joinCluster(dataDirectory: string, terms: JoinTerms, places: readonly SwarmPlace[], text: string): Promise<Joined> {
  const token = readJoinToken(text)
  for (const end = Date.now() + NAME_WAIT_MS; ; await delay(NAME_RETRY_MS)) {
    try {
      return await joinAtAny(dataDirectory, terms, places, token)
    } catch (error) {
      if (!isPolycastError(error, 'name-not-yet-free') || Date.now() > end) throw error
    }
  }
}

async function joinAtAny(dataDirectory: string, terms: JoinTerms, places: readonly SwarmPlace[], token: JoinToken): Promise<Joined> {
  let first: unknown
  for (const place of places) {
    try {
      return await joinAt(dataDirectory, terms, place, token)
    } catch (error) {
      if (!OF_ONE_SEED.some((code) => isPolycastError(error, code))) throw error
      first ??= error
    }
  }
  throw first
}

async function joinAt(dataDirectory: string, terms: JoinTerms, place: SwarmPlace, token: JoinToken): Promise<Joined> {
  const { wish, name: hostName, isOutbound } = terms
  const seed = formatAddress(place.host, place.port)
  const material = await readMaterial(dataDirectory)
  const isOfCluster = material?.authorities.some((pem) => authorityHash(pem) === token.authority) === true
  if (material !== undefined && isOfCluster && (wish === undefined || wish === nameOf(material))) {
    const renewed = await requestRenewal(place, material, { secret: token.secret, isOutbound }).catch((error: unknown) => {
      // The node is no longer a member, so it joins again with the token.
      if (NO_MEMBER.some((code) => isPolycastError(error, code))) return undefined
      throw error
    })
    if (renewed !== undefined) {
      await keepEnrolment(new TrustFiles(dataDirectory), renewed, material.authorities)
      const isPromoted = !hasSeedRole(material) && renewed.authorityKey !== undefined
      return { name: nameOf(material), isNew: false, seed, isPromoted: isPromoted || undefined }
    }
  }
  const { files, key } = await prepareJoin(dataDirectory, isOfCluster ? material.key : undefined)
  const known = isOfCluster ? { key, certificate: material.certificate } : { key }
  const name = wish ?? hostName
  const { enrolment, authority } = await requestJoin(place, token, { name, isOutbound, former: terms.former, ...known })
  await useReserve(files)
  const [first, ...others] = enrolment.seeds
  // Keep the address at which this machine reached the seed. Behind NAT the seed does not know that address.
  const answering = { gossipPort: DEFAULT_GOSSIP_PORT, ...first, host: place.host, swarmPort: place.port }
  await keepEnrolment(files, { ...enrolment, seeds: [answering, ...others] }, [authority])
  const former = await files.takePlace()
  return { name: identityOf(new X509Certificate(enrolment.certificate!))!.name, isNew: true, seed, former }
}

/**
 * Verifies the signature of an enrolment and writes it. Returns whether anything changed. Errors: certificate-foreign, data-dir-unusable.
 */
export async function keepEnrolment(files: TrustFiles, enrolment: Enrolment, authorities: readonly string[]): Promise<boolean> {
  const { certificate, authorityKey, seeds } = enrolment
  const state = openState(enrolment.state, authorities)
  await keepSeedPlaces(files, seeds)
  const isChanged = await adoptState(files, state)
  const isRenewed = certificate !== undefined && !(await isStepBack(files, certificate))
  // The certificate is written before the authority's key. If a seed crashes in between, its next renewal brings it the key.
  if (isRenewed) await files.write('node.pem', certificate)
  // The newest key must not be replaced: a seed that was off may send an earlier one.
  if (authorityKey !== undefined && !(await hasNewestKey(files))) await files.write('authority.key', authorityKey)
  return isChanged || isRenewed
}

/**
 * Whether the new certificate is worse than the present one. It is from an earlier authority if the seed has missed a rotation. One that
 * lacks the fixed tags would widen this machine's rights.
 */
async function isStepBack(files: TrustFiles, certificate: string): Promise<boolean> {
  const [present, authorities] = [await files.read('node.pem'), await files.read('authorities.pem')]
  if (present === '') return false
  const [before, after] = [new X509Certificate(present), new X509Certificate(certificate)]
  const newest = new X509Certificate(authorities).publicKey
  return (
    (before.verify(newest) && !after.verify(newest)) || (identityOf(before)?.tags !== undefined && identityOf(after)?.tags === undefined)
  )
}

/** The addresses of seeds, with commas between them. */
export function placesText(places: readonly SwarmPlace[]): string {
  return places.map(({ host, port }) => formatAddress(host, port)).join(',')
}

function nameOf({ certificate }: TrustMaterial): string {
  return identityOf(new X509Certificate(certificate))?.name ?? ''
}

async function newFolder(dataDirectory: string): Promise<TrustFiles> {
  try {
    await mkdir(dataDirectory, { recursive: true })
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path: dataDirectory })
  }
  return new TrustFiles(dataDirectory, `trust-${randomBytes(4).toString('hex')}`)
}

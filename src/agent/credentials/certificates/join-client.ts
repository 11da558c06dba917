/** A machine's side of the conversation in which it gets a certificate from a seed (join-protocol.ts). */
import { createPublicKey, sign, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect } from 'node:tls'
import type { SecureContext, TLSSocket } from 'node:tls'
import { formatDuration } from '../../../core/lib/quantities.ts'
import { formatAddress, serverNameOf } from '../../../system/network/addresses.ts'
import { deserialiseError, fail, isPolycastError, type PolycastError } from '../../../system/errors.ts'
import { explainFailure } from '../../../system/network/connection-failure.ts'
import { dialHost } from '../../../system/network/dial.ts'
import { SilenceTimer } from '../../../system/time/silence-timer.ts'
import { onAbort, unlessAborted } from '../../../system/waiting.ts'
import { CLOCK_TOLERANCE_MS, issue, makeAuthority } from './certificates.ts'
import type { ClusterState } from './cluster-state.ts'
import type { Enrolment, RenewalWish } from './issuer.ts'
import { CONVERSATION_MS, JOIN_PROTOCOL } from './join-protocol.ts'
import type { EnrolmentAnswer, EnrolmentRequest, Greeting, ReachTrial } from './join-protocol.ts'
import { authorityHash, formerText } from './join-token.ts'
import type { JoinToken } from './join-token.ts'
import { jsonLine, jsonLines } from './json-lines.ts'
import type { Identity, TrustMaterial } from './material.ts'
import { PeerCheck } from './peer-check.ts'
import { errorCode } from '../../../core/lib/unknown-values.ts'

/** Large enough for a state with thousands of revocations. */
const MAX_ANSWER_CHARACTERS = 8 * 1024 * 1024
/** When a load balancer picks a dead seed, it resets the connection. The next one goes to another seed, so the handshake is retried. */
const MAX_HANDSHAKES = 3
/** Ends a conversation with a peer that is never silent for long, but never finishes. */
const MAX_CONVERSATION_MS = 120_000

/** The address of a seed's port for deliveries. */
export interface SwarmPlace {
  readonly host: string
  readonly port: number
  /** The local address to connect from; by default the system chooses. */
  readonly localAddress?: string
}

interface Way {
  /** Connects to a seed. On failure, it rejects with a readable reason. */
  readonly connect: (place: SwarmPlace, signal: AbortSignal) => Promise<Socket>
  /** Describes the routes that were tried. The text is appended to the message that the seed did not answer. */
  readonly tried: (place: SwarmPlace) => string
  /** Describes a proxy that is set but was not tried. The text is appended to any reason why no connection was made. */
  readonly untried: (place: SwarmPlace) => string
}

const DIRECT: Way = { connect: dialHost, tried: () => '', untried: () => '' }
let wayOut = DIRECT

/** Sets how this thread connects to seeds from now on. It is used on machines that may need a proxy. */
export function useWayOut(way: Way): void {
  wayOut = way
}

/** The name and credentials of a machine that asks to join. */
export interface Applicant {
  readonly name: string
  /** PEM. */
  readonly key: string
  /** PEM, if the machine has an earlier certificate of this cluster. */
  readonly certificate?: string
  /** The secrets of a machine that takes a new name and a new key. It keeps the rights of its former name. */
  readonly former?: Pick<TrustMaterial, 'certificate' | 'key'>
  /** The machine is to be an outbound member, so a seed token is refused. */
  readonly isOutbound?: boolean
}

/**
 * Joins with a token. Also returns the authority that the token names, against which the caller checks the enrolment. Errors:
 * seed-unreachable, join-token-foreign, join-token-refused, clocks-differ, seed-dated-ahead, name-taken, not-a-seed, outbound-impossible.
 */
export async function requestJoin(
  place: SwarmPlace,
  { authority: hash, secret }: JoinToken,
  applicant: Applicant,
): Promise<{ enrolment: Enrolment; authority: string }> {
  const { name, key, isOutbound, certificate = throwawayCertificate(applicant) } = applicant
  const former = applicant.former && {
    certificate: new X509Certificate(applicant.former.certificate).toString(),
    signature: sign('sha256', formerText(secret), applicant.former.key).toString('base64'),
  }
  let authority = ''
  const context = new PeerCheck({ authorities: [], certificate, key, revoked: [] }).context()
  const { enrolment } = await converse<{ enrolment: Enrolment }>(place, context, (greeting, seed) => {
    authority = greeting.authorities.find((pem) => authorityHash(pem) === hash) ?? ''
    if (authority === '') throw fail('join-token-foreign', { address: formatAddress(place.host, place.port) })
    checkSeed(place, seed, greeting, { authorities: [authority], certificate: '', key: '', revoked: [] })
    return { type: 'join', secret, name, isOutbound, former }
  })
  return { enrolment, authority }
}

/** Fetches the cluster's present state, and a new certificate if one is due. Errors: as above, and those of `PeerCheck`. */
export async function requestRenewal(place: SwarmPlace, material: TrustMaterial, wish: RenewalWish = {}): Promise<Enrolment> {
  const { enrolment } = await converse<{ enrolment: Enrolment }>(place, new PeerCheck(material).context(), (greeting, seed) => {
    checkSeed(place, seed, greeting, material)
    return { type: 'renew', ...wish }
  })
  return enrolment
}

/** Asks any member for the state that it knows. Only a seed may ask, and the answer is not signed. Errors: as `requestRenewal`. */
export async function requestState(place: SwarmPlace, material: TrustMaterial): Promise<{ state: ClusterState; member: Identity }> {
  let member!: Identity
  const { state } = await converse<{ state: ClusterState }>(place, new PeerCheck(material).context(), (greeting, shown) => {
    member = checkMember(shown, greeting, material)
    return { type: 'state' }
  })
  return { state, member }
}

/** A member's trial of this machine's ports. */
export interface ReachAnswer extends ReachTrial {
  /** The name of the member that has tried them. */
  readonly member: string
  /** Whether that member has shown a seed's certificate. */
  readonly isSeed: boolean
  /** The source address of this machine's connection, as that member sees it. */
  readonly seenAddress?: string
  readonly knowsOutbound?: true
}

/**
 * Asks a member to try this machine's ports, at the address that the member has for this machine's name.
 * Errors: as `requestRenewal`.
 */
export async function requestReach(
  place: SwarmPlace,
  material: TrustMaterial,
  { isNameOnly, signal }: { readonly isNameOnly: boolean; readonly signal?: AbortSignal },
): Promise<ReachAnswer> {
  let met!: Omit<ReachAnswer, keyof ReachTrial>
  const ask = (greeting: Greeting, shown: X509Certificate | undefined): EnrolmentRequest => {
    checkClock(place, greeting)
    const { name, role } = checkMember(shown, greeting, material)
    met = { member: name, isSeed: role === 'seed', seenAddress: greeting.seenAddress, knowsOutbound: greeting.knowsOutbound }
    return { type: 'reach', isNameOnly }
  }
  const { trial } = await converse<{ trial: ReachTrial }>(place, new PeerCheck(material).context(), ask, signal)
  return { listed: trial.listed, closed: [...trial.closed], ...met }
}

/** The result of showing certificates to each other. */
export interface Introduction {
  /** The name in the other end's certificate. */
  readonly name: string
  /** How far the other end's clock is ahead of this machine's. */
  readonly aheadMs: number
  /** The source address of this machine's connection, as the other end sees it. */
  readonly seenAddress?: string
  /** `itsFault` is why this machine rejects the other end's certificate. `ownFault` is why the other end rejects this machine's. */
  readonly itsFault?: PolycastError
  readonly ownFault?: PolycastError
}

/** Introduces this machine to any member, and changes nothing. Undefined if no agent of a secured cluster answers. */
export function introduce(place: SwarmPlace, material: TrustMaterial): Promise<Introduction | undefined> {
  // The callers find the cause of a silence by other means.
  return requestIntroduction(place, material).catch(() => undefined)
}

/** Like `introduce`, but rejects if no agent of a secured cluster answers. Errors: seed-unreachable. */
export async function requestIntroduction(place: SwarmPlace, material: TrustMaterial, signal?: AbortSignal): Promise<Introduction> {
  const check = new PeerCheck(material)
  let met: Introduction | undefined
  const ask = ({ now, seenAddress }: Greeting, shown: X509Certificate | undefined): EnrolmentRequest => {
    const identity = check.examine(shown, now)
    const name = identity instanceof Error ? String(identity.params['name']) : identity.name
    met = { name, aheadMs: now - Date.now(), seenAddress, itsFault: identity instanceof Error ? identity : undefined }
    if (identity instanceof Error) throw identity
    return { type: 'state' }
  }
  try {
    await converse(place, check.context(), ask, signal)
    return met!
  } catch (error) {
    if (met === undefined) throw error
    // Only a `certificate-` error means that this machine's certificate was refused. A member that accepts the certificate may still refuse
    // the request, because it gives its state only to a seed.
    const isRefused = isPolycastError(error) && error !== met.itsFault && error.code.startsWith('certificate-')
    return isRefused ? { ...met, ownFault: error } : met
  }
}

/**
 * A throwaway certificate that nobody has to trust. It carries the public key to the seed, and the handshake proves that the machine owns
 * that key.
 */
function throwawayCertificate({ name, key }: Applicant): string {
  const now = Date.now()
  return issue(makeAuthority(now), { publicKey: createPublicKey(key), owner: { name, role: 'node' }, now })
}

/**
 * Checks the seed's certificate against the seed's own time. If the clocks differ, the error then says so, instead of calling the
 * certificate not yet valid.
 */
function checkSeed(place: SwarmPlace, seed: X509Certificate | undefined, greeting: Greeting, material: TrustMaterial): void {
  const identity = new PeerCheck(material).examine(seed, greeting.now)
  const isDated = identity instanceof Error && ['certificate-early', 'certificate-expired'].includes(identity.code)
  if (identity instanceof Error && !isDated) throw identity
  checkClock(place, greeting)
  if (identity instanceof Error && identity.code === 'certificate-early') {
    const { name, from } = identity.params
    throw fail('seed-dated-ahead', { name: String(name), from: String(from) }, identity)
  }
  if (identity instanceof Error) throw identity
  if (identity.role !== 'seed') throw fail('not-a-seed', { name: identity.name })
}

function checkClock({ host, port }: SwarmPlace, { now }: Greeting): void {
  const behindMs = now - Date.now()
  if (Math.abs(behindMs) <= CLOCK_TOLERANCE_MS) return
  const difference = `${formatDuration(Math.abs(behindMs))} ${behindMs > 0 ? 'behind' : 'ahead of'}`
  throw fail('clocks-differ', { difference, address: formatAddress(host, port) })
}

/**
 * Checks a member's certificate, but accepts an expired one. While the only seed is away, the members' certificates run out, yet they still
 * prove who the member is.
 */
function checkMember(shown: X509Certificate | undefined, greeting: Greeting, material: TrustMaterial): Identity {
  const now = Math.min(greeting.now, Date.parse(shown?.validTo ?? '') || greeting.now)
  const identity = new PeerCheck(material).examine(shown, now)
  if (identity instanceof Error) throw identity
  if (identity.role !== 'node' && identity.role !== 'seed') throw fail('certificate-foreign', { name: identity.name })
  return identity
}

async function converse<Answer extends EnrolmentAnswer>(
  place: SwarmPlace,
  secureContext: SecureContext,
  ask: (greeting: Greeting, seed: X509Certificate | undefined) => EnrolmentRequest,
  signal?: AbortSignal,
): Promise<Answer> {
  const { host, port, localAddress } = place
  const way = localAddress === undefined ? wayOut : DIRECT
  let socket: TLSSocket | undefined
  const unreachable = (reason: string, cause?: unknown): Error => {
    const untried = socket === undefined ? way.untried(place) : ''
    return fail('seed-unreachable', { address: formatAddress(host, port), reason: reason + untried }, cause)
  }
  const over = new AbortController()
  const silence = new SilenceTimer(CONVERSATION_MS)
  let isConnected = false
  onAbort(silence.signal, () => {
    const hint = isConnected ? '; the port is open, so large packets may be lost: compare the MTUs on the way' : ''
    over.abort(unreachable(`no answer within ${formatDuration(CONVERSATION_MS)}${way.tried(place)}${hint}`))
  })
  const timer = setTimeout(() => over.abort(unreachable(`no end within ${formatDuration(MAX_CONVERSATION_MS)}`)), MAX_CONVERSATION_MS)
  const unlisten = onAbort(signal, () => over.abort(unreachable('the question was withdrawn')))
  const shakeHands = async (left: number): Promise<TLSSocket> => {
    const raw = await unlessAborted(way.connect(place, over.signal), over.signal)
    isConnected = true
    silence.hear()
    const made = connect({ socket: raw, ...serverNameOf(host), secureContext, ALPNProtocols: [JOIN_PROTOCOL], rejectUnauthorized: false })
    // The steps below report errors themselves.
    made.on('error', () => undefined)
    onAbort(over.signal, () => made.destroy(over.signal.reason as Error))
    return once(made, 'secureConnect').then(
      () => made,
      (error: unknown) => {
        made.destroy()
        if (left > 1 && errorCode(error) === 'ECONNRESET') return shakeHands(left - 1)
        throw error
      },
    )
  }
  try {
    socket = await shakeHands(MAX_HANDSHAKES)
    silence.hear()
    if (socket.alpnProtocol !== JOIN_PROTOCOL) throw unreachable('that is not the swarm port of an agent')
    const lines = jsonLines(socket, MAX_ANSWER_CHARACTERS, () => silence.hear())
    const greeting = (await lines.next()).value as Greeting | undefined
    if (greeting === undefined) throw unreachable('it has ended the connection')
    socket.write(jsonLine(ask(greeting, socket.getPeerX509Certificate())))
    const answer = (await lines.next()).value as EnrolmentAnswer | undefined
    if (answer === undefined) throw unreachable('it has ended the connection')
    if ('error' in answer) throw deserialiseError(answer.error)
    return answer as Answer
  } catch (error) {
    throw isPolycastError(error) ? error : unreachable(explainFailure(error, 'seed'), error)
  } finally {
    clearTimeout(timer)
    silence.stop()
    unlisten()
    socket?.destroy()
  }
}

/** A seed's side of the conversation in which machines get their certificates (join-protocol.ts). */
import type { TLSSocket } from 'node:tls'
import { fail, serialiseError } from '../../../system/errors.ts'
import { isRecord } from '../../../core/lib/unknown-values.ts'
import type { Admit, Issuer, RenewalWish } from './issuer.ts'
import { CONVERSATION_MS } from './join-protocol.ts'
import type { EnrolmentAnswer, Greeting, ReachQuestion, ReachTrial } from './join-protocol.ts'
import { jsonLine, jsonLines } from './json-lines.ts'

const MAX_REQUEST_CHARACTERS = 8192

/** The answers that need the agent's main thread. */
export interface JoinDesk {
  readonly admit: Admit
  readonly tryReach: (question: ReachQuestion) => Promise<ReachTrial>
}

/**
 * Serves a TLS connection that was accepted for `JOIN_PROTOCOL`. The handshake must have requested the client's certificate, and the caller
 * must not have read or checked it. Never rejects: errors are sent to the client.
 */
export async function serveJoin(socket: TLSSocket, issuer: Issuer, desk: JoinDesk, now: () => number = Date.now): Promise<void> {
  // A client that has disconnected needs no answer.
  socket.on('error', () => undefined)
  const timer = setTimeout(() => socket.destroy(), CONVERSATION_MS)
  socket.once('close', () => clearTimeout(timer))
  let answer: EnrolmentAnswer
  try {
    const greeting: Greeting = { now: now(), authorities: await issuer.authorities(), seenAddress: addressOf(socket), knowsOutbound: true }
    socket.write(jsonLine(greeting))
    answer = await answerRequest(socket, issuer, desk, () => timer.refresh())
    timer.refresh()
  } catch (error) {
    answer = { error: serialiseError(error) }
  }
  socket.end(jsonLine(answer))
}

async function answerRequest(
  socket: TLSSocket,
  issuer: Issuer,
  { admit, tryReach }: JoinDesk,
  onRequest: () => void,
): Promise<EnrolmentAnswer> {
  const certificate = socket.getPeerX509Certificate()
  const address = addressOf(socket)
  const request = await jsonLines(socket, MAX_REQUEST_CHARACTERS)
    .next()
    .then(
      ({ value }) => value as Partial<Record<string, unknown>> | null | undefined,
      () => undefined,
    )
  onRequest()
  if (certificate === undefined || certificate.publicKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1')
    throw fail('bad-request', { reason: 'a request for a certificate must present a P-256 key' })
  if (request?.['type'] === 'renew') return { enrolment: await issuer.renew(certificate, address, renewalWish(request), admit) }
  if (request?.['type'] === 'state') return { state: await issuer.stateFor(certificate) }
  if (request?.['type'] === 'reach')
    return { trial: await tryReach({ name: (await issuer.memberOf(certificate)).name, isNameOnly: request['isNameOnly'] === true }) }
  const { type, secret, name, isOutbound, former: told } = request ?? {}
  if (type !== 'join' || typeof secret !== 'string' || typeof name !== 'string')
    throw fail('bad-request', { reason: 'it asks neither to join nor to renew a certificate' })
  const former = isRecord(told) ? { certificate: String(told['certificate']), signature: String(told['signature']) } : undefined
  return {
    enrolment: await issuer.join({ secret, wish: name, shown: certificate, address, isOutbound: isOutbound === true, former }, admit),
  }
}

function addressOf(socket: TLSSocket): string {
  return (socket.remoteAddress ?? '').replace(/^::ffff:/, '')
}

function renewalWish({ hosts, secret, isOutbound }: Partial<Record<string, unknown>>): RenewalWish {
  return {
    hosts: Array.isArray(hosts) ? hosts.filter((host) => typeof host === 'string') : undefined,
    secret: typeof secret === 'string' ? secret : undefined,
    isOutbound: isOutbound === true,
  }
}

/** Starts TLS on a connection to a source or a proxy. It checks the other end's certificate, and names the authority if that is unknown. */
import type { Socket } from 'node:net'
import { connect, type ConnectionOptions, type SecureContext, type TLSSocket } from 'node:tls'
import { serverNameOf } from '../../../system/network/addresses.ts'
import { explainFailure, isPlainText } from '../../../system/network/connection-failure.ts'
import { unlessAborted } from '../../../system/waiting.ts'
import type { ProxySettings } from './proxies/proxy.ts'

/** The TLS settings of one source. They also apply where it redirects to, as with container engines, but not to proxies. */
export interface SourceTls {
  /** Certificates in PEM, trusted beside the machine's. */
  readonly authorities: readonly string[]
  /** The client certificate and its key, in PEM. */
  readonly client?: { readonly cert: string; readonly key: string }
  /** With false, any certificate is accepted. */
  readonly isVerified: boolean
  /** The source's own proxies, in place of the agent's. They count for plain HTTP too. */
  readonly proxies?: ProxySettings
}

/** OpenSSL's codes for a certificate chain that ends at no trusted authority. */
const UNKNOWN_AUTHORITY = new Set([
  'CERT_UNTRUSTED',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
])

/** Starts TLS on an open connection. Rejects if the certificate is not that of `host`, or with the signal's reason. */
export async function secure(
  socket: Socket,
  host: string,
  secureContext: SecureContext,
  signal: AbortSignal,
  isVerified: boolean = true,
  protocol: Pick<ConnectionOptions, 'ALPNProtocols' | 'session'> = { ALPNProtocols: ['http/1.1'] },
): Promise<TLSSocket> {
  // The TLS socket reports the plain socket's errors.
  socket.on('error', () => undefined)
  const secured = connect({
    socket,
    host,
    secureContext,
    ...(isVerified ? {} : { rejectUnauthorized: false }),
    ...protocol,
    ...serverNameOf(host),
  })
  let issuer = ''
  // Runs before Node checks the certificate. After a refusal the connection is gone, and the issuer's name with it.
  secured.prependOnceListener('secure', () => {
    issuer = lastIssuer(secured)
  })
  const connected = new Promise((resolve, reject) => {
    secured.once('secureConnect', resolve).on('error', reject)
    secured.once('close', () => reject(Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' })))
  })
  await unlessAborted(connected, signal).catch((error: NodeJS.ErrnoException) => {
    secured.destroy()
    if (isPlainText(error)) throw new Error(explainFailure(error), { cause: error })
    throw UNKNOWN_AUTHORITY.has(error.code ?? '') ? new Error(unknownAuthority(issuer, error.message), { cause: error }) : error
  })
  return secured
}

function unknownAuthority(issuer: string, message: string): string {
  const whose = issuer === '' ? 'of an authority' : `of the authority "${issuer}"`
  return `its certificate is ${whose}, which the agent that fetches does not know; its option --ca-file FILE adds one (${message})`
}

/** The issuer of the last certificate that the other end has shown. */
function lastIssuer(secured: TLSSocket): string {
  let certificate = secured.getPeerCertificate(true)
  const seen = new Set<string>()
  while (certificate.issuerCertificate !== undefined && !seen.has(certificate.fingerprint256)) {
    seen.add(certificate.fingerprint256)
    certificate = certificate.issuerCertificate
  }
  const { CN, OU, O } = certificate.issuer ?? {}
  return String(CN ?? OU ?? O ?? '')
    .replaceAll(/\p{Cc}/gu, ' ')
    .slice(0, 200)
}

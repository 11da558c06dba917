/** The value of the option catalog: `embedded`, or `etcd://HOST:PORT[,HOST:PORT…][/prefix]`, with `etcds://` for TLS. */
import { parseAddress } from '../../../system/network/addresses.ts'

export const EMBEDDED = 'embedded'

const ETCD_PORT = 2379
/** A request tries each endpoint, so this bounds its time. */
const MAX_ENDPOINTS = 9

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export interface EtcdAddress {
  readonly isTls: boolean
  readonly endpoints: readonly Endpoint[]
  /** Begins with a slash and ends without one. Undefined where the address has none. */
  readonly prefix: string | undefined
}

/** Parses the address. Returns a string with the reason if the text is invalid. */
export function parseEtcdAddress(text: string): EtcdAddress | string {
  if (text.includes('@')) return 'user and password belong in the file of the option catalog-user-file'
  const [, scheme, hosts = '', path = ''] = /^(etcds?):\/\/([^/]*)(.*)$/is.exec(text) ?? []
  if (scheme === undefined) return `it takes ${EMBEDDED}, etcd://HOST:PORT[,HOST:PORT…][/PREFIX], or the same with etcds:// for TLS`
  if ((hosts + path).includes('://')) return 'the scheme is written once: etcd://HOST:PORT,HOST:PORT'
  const endpoints: Endpoint[] = []
  for (const host of hosts.split(',')) {
    const endpoint = /[?#]/.test(host) ? undefined : parseAddress(host.trim(), ETCD_PORT)
    if (endpoint === undefined) return `"${host}" is not HOST or HOST:PORT`
    endpoints.push(endpoint)
  }
  if (endpoints.length > MAX_ENDPOINTS) return `it takes at most ${MAX_ENDPOINTS} endpoints`
  if (!/^[\w./-]*$/.test(path)) return 'the prefix comes after the last endpoint, and has letters, digits, and . _ - /'
  const prefix = path.replace(/\/+$/, '')
  return { isTls: scheme.toLowerCase() === 'etcds', endpoints, prefix: prefix === '' ? undefined : prefix }
}

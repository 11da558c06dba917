/**
 * Collects the certificate authorities that are trusted for sources: those of Node, those of this machine, and those that the operator
 * names. A company's own authority is usually in the machine's store, which curl reads and Node does not.
 *
 * Combining them costs about 100 ms of CPU, so the result is cached until one of the files changes.
 */
import { readdir, readFile, stat } from 'node:fs/promises'
import path from 'node:path'
import { createSecureContext, getCACertificates, rootCertificates, type SecureContext } from 'node:tls'
import { fail } from '../../../system/errors.ts'
import { explainError } from '../../../system/errno.ts'
import { remember } from '../../../core/lib/remember.ts'
import type { SourceTls } from './source-tls.ts'
import { lenientTextOf } from '../../../system/files/text-file.ts'

/** Where to find authorities beside Node's own. */
export interface AuthorityOptions {
  /** A file that must be there and hold certificates; empty for none. */
  readonly caFile: string
  /** `SSL_CERT_FILE` and `SSL_CERT_DIR` replace the machine's store. `NODE_EXTRA_CA_CERTS` and `AWS_CA_BUNDLE` add to it. */
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Certificates in PEM. */
  readonly given: readonly string[]
  /** One source's further authorities, and its client certificate. */
  readonly tls?: SourceTls
}

/** The machine's store in different distributions. The first file that exists holds everything. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt', // Debian, Ubuntu, Alpine, Arch
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem', // Red Hat, Fedora
  '/etc/pki/tls/certs/ca-bundle.crt', // older Red Hat and Fedora
  '/etc/ssl/ca-bundle.pem', // SUSE
  '/var/lib/ca-certificates/ca-bundle.pem', // SUSE, where the link to it is missing
  '/etc/ssl/cert.pem', // Alpine without the package ca-certificates
]

/** The most files that are read from one directory. */
const MAX_FILES = 2000
/** A directory is looked at again after this time, ms. Looking at its hundreds of files costs more than a connection does. */
const LISTING_MS = 5000

/** A file, with a stamp that changes when the file does. */
interface Stamped {
  readonly file: string
  readonly stamp: string
}

/** Cached contexts. Each takes about 1 MiB. */
const MAX_CONTEXTS = 16
const contexts = new Map<string, SecureContext>()

/** The last look at each directory of `SSL_CERT_DIR`. */
const listings = new Map<string, { readonly at: number; readonly files: Promise<Stamped[]> }>()

/** The TLS context for checking the certificates of sources. Rejects with `config-invalid` if `caFile` is unusable. */
export async function trustedAuthorities(options: AuthorityOptions): Promise<SecureContext> {
  const { caFile, tls } = options
  const given = [...options.given, ...(tls?.authorities ?? [])]
  const own = caFile === '' ? [] : [await stamped(caFile).catch((error: unknown) => Promise.reject(useless(caFile, explainError(error))))]
  const files = [...own, ...(await machineFiles(options.environment))]
  const key = JSON.stringify([files, given, tls?.client])
  if (contexts.has(key)) return contexts.get(key)!
  // A missing or unreadable file is skipped, as OpenSSL does. The other authorities remain.
  const texts = await Promise.all(files.map(({ file }) => readFile(file).then(lenientTextOf, () => '')))
  // Several connections often begin at once, so another one may have built the context meanwhile.
  if (contexts.has(key)) return contexts.get(key)!
  if (caFile !== '' && certificatesIn(texts[0]!).length === 0) throw useless(caFile, 'no certificate in PEM can be read from it')
  // macOS and Windows keep their stores outside files. On Linux, Node's own list of the store would miss changes until a restart.
  const system = process.platform === 'linux' || options.environment['SSL_CERT_FILE'] ? [] : getCACertificates('system')
  const certificates = [...rootCertificates, ...system, ...given, ...texts].flatMap(certificatesIn)
  // Most authorities are in several of these places, and each copy costs as much as the first.
  const ca = [...new Map(certificates.map((pem) => [pem.replaceAll(/\s/g, ''), pem])).values()]
  const context = createSecureContext({ ca, ...tls?.client })
  remember(contexts, key, context, MAX_CONTEXTS)
  return context
}

function certificatesIn(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
}

async function machineFiles(environment: AuthorityOptions['environment']): Promise<Stamped[]> {
  const { SSL_CERT_FILE, SSL_CERT_DIR = '', NODE_EXTRA_CA_CERTS = '', AWS_CA_BUNDLE = '' } = environment
  const bundles = await present(SSL_CERT_FILE ? [SSL_CERT_FILE] : BUNDLES)
  const directories = SSL_CERT_DIR.split(':').filter((directory) => directory !== '')
  const listed = await Promise.all(directories.map(recentFilesIn))
  return [...(await present([NODE_EXTRA_CA_CERTS, AWS_CA_BUNDLE])), ...bundles.slice(0, 1), ...listed.flat()]
}

function recentFilesIn(directory: string): Promise<Stamped[]> {
  const now = performance.now()
  const last = listings.get(directory)
  if (last !== undefined && now - last.at < LISTING_MS) return last.files
  const files = filesIn(directory).then(present)
  listings.set(directory, { at: now, files })
  return files
}

async function filesIn(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch(() => [])
  // The names that OpenSSL makes from hashes are only links to the other files.
  return names.slice(0, MAX_FILES).map((name) => path.join(directory, name))
}

async function present(files: readonly string[]): Promise<Stamped[]> {
  const found = await Promise.all(files.map((file) => stamped(file).catch(() => undefined)))
  return found.filter((one) => one !== undefined)
}

async function stamped(file: string): Promise<Stamped> {
  const { dev, ino, size, mtimeMs } = await stat(file)
  return { file, stamp: [dev, ino, size, mtimeMs].join(' ') }
}

function useless(caFile: string, reason: string): Error {
  return fail('config-invalid', { key: 'ca-file', value: caFile, where: 'the file itself', reason })
}

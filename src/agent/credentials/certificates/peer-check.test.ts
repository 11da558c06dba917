import assert from 'node:assert/strict'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect, TLSSocket } from 'node:tls'
import { PolycastError } from '../../../system/errors.ts'
import { issue, makeAuthority, makeKey, vouch } from './certificates.ts'
import type { Authority } from './certificates.ts'
import type { Identity, TrustMaterial } from './material.ts'
import { PeerCheck } from './peer-check.ts'

const DAY_MS = 86_400_000
const now = Date.now()
const authority = makeAuthority(now)
const key = makeKey()

function material(owner: Omit<Identity, 'serial'>, by: Authority = authority, at = now): TrustMaterial {
  const certificate = issue(by, { publicKey: createPublicKey(key), owner, now: at })
  return { authorities: [by.certificate], certificate, key, revoked: [] }
}

const own = material({ name: 'n1', role: 'node' })

/** A node's verdict on a certificate: the identity, or the code of the error. */
function verdict({ certificate }: TrustMaterial, at = now, node: TrustMaterial = own): Omit<Identity, 'serial'> | string {
  const found = new PeerCheck(node).examine(new X509Certificate(certificate), at)
  if (found instanceof PolycastError) return found.code
  const { serial, ...rest } = found
  assert.match(serial, /^[0-9a-f]{32}$/)
  return rest
}

test('a certificate identifies its holder and its limits', () => {
  for (const owner of [
    { name: 'web1', role: 'seed' },
    { name: 'a, URI:polycast:deliver?', role: 'read' },
    { name: 'ci', role: 'deliver' },
    { name: 'ci', role: 'deliver', to: 'role=web,zone!=a b', destinations: [] },
    { name: 'ci', role: 'deliver', to: 'all', destinations: ['/srv/ä, "b"', '/URI:x\\'] },
  ] as const) {
    assert.deepEqual(verdict(material(owner)), owner)
  }
})

test('each reason to refuse a certificate has its own error', () => {
  assert.equal((new PeerCheck(own).examine(undefined, now) as PolycastError).code, 'certificate-missing')
  const web1 = material({ name: 'web1', role: 'node' })
  assert.equal(verdict(web1, now + 31 * DAY_MS), 'certificate-expired')
  assert.equal(verdict(web1, now - 2 * DAY_MS), 'certificate-early')
  const serial = new X509Certificate(web1.certificate).serialNumber.toLowerCase()
  assert.equal(verdict(web1, now, { ...own, revoked: [serial] }), 'certificate-revoked')
  const stranger = makeAuthority(now)
  assert.equal(verdict(material({ name: 'web1', role: 'node' }, stranger)), 'certificate-foreign')
  assert.equal(verdict(material({ name: 'web1', role: 'node' }, stranger, now - 90 * DAY_MS)), 'certificate-foreign', 'though expired')
  assert.equal(verdict({ ...own, certificate: authority.certificate }), 'certificate-foreign', 'an authority is no member')
  const member = { certificate: own.certificate, key: own.key }
  assert.equal(verdict(material({ name: 'web1', role: 'seed' }, member)), 'certificate-foreign', 'members issue nothing')
})

test('a node that knows the earlier authority alone takes certificates of the next one, in resumed sessions too', async (t) => {
  const newer = makeAuthority(now)
  const later = material({ name: 'n2', role: 'seed' }, newer)
  const chained = { ...later, certificate: later.certificate + vouch(authority, newer.certificate, now) }
  const check = new PeerCheck(own)
  const server = createServer((socket) => {
    const options = { isServer: true, secureContext: check.context(), requestCert: true, rejectUnauthorized: false }
    const secured = new TLSSocket(socket, options)
    secured.once('data', () => {
      secured.end(JSON.stringify(check.examine(secured.getPeerX509Certificate(), now)))
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.after(() => server.close())
  const { port } = server.address() as AddressInfo
  const secureContext = new PeerCheck(chained).context()
  let session: Buffer | undefined
  for (const isResumed of [false, true]) {
    const resuming = session === undefined ? {} : { session }
    const socket = connect({ port, host: '127.0.0.1', secureContext, rejectUnauthorized: false, ...resuming })
    socket.on('session', (one: Buffer) => {
      session = one
    })
    await once(socket, 'secureConnect')
    assert.equal(socket.isSessionReused(), isResumed)
    socket.write('hello')
    const answer = await text(socket)
    assert.equal((JSON.parse(answer) as Identity).name, 'n2')
  }
  assert.equal(verdict(later), 'certificate-foreign', 'without the word of the earlier one')
})

import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { createPublicKey, X509Certificate } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { issue, makeAuthority, makeKey, vouch } from './certificates.ts'
import { identityOf } from './peer-check.ts'

const now = Date.now()

test('openssl takes what is issued, in its strictest way, and what an authority vouches for', (t) => {
  if (spawnSync('openssl', ['version']).error !== undefined) {
    t.skip('NOT TESTED: openssl is not installed')
    return
  }
  const directory = mkdtempSync(join(tmpdir(), 'polycast-certificates-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const [older, newer] = [makeAuthority(now), makeAuthority(now)]
  const publicKey = createPublicKey(makeKey())
  const owner = { name: 'web-1.example', role: 'deliver', to: 'role=web,zone=a', destinations: ['/srv/app', '/srv/a b'] } as const
  const anchor = file('older.pem', older.certificate)
  const verify = (...options: string[]): string => execFileSync('openssl', ['verify', '-x509_strict', ...options], { encoding: 'utf8' })
  for (const addresses of [[], ['10.0.0.7', 'fd00::7']]) {
    const certificate = issue(older, { publicKey, owner, now, addresses })
    assert.match(verify('-CAfile', anchor, file('certificate.pem', certificate)), /: OK/)
  }
  const later = file('later.pem', issue(newer, { publicKey, owner: { name: 'n'.repeat(128), role: 'node' }, now }))
  const bridge = file('bridge.pem', vouch(older, newer.certificate, now))
  assert.match(verify('-CAfile', anchor, '-untrusted', bridge, '-purpose', 'sslserver', later), /: OK/)
  assert.notEqual(spawnSync('openssl', ['verify', '-CAfile', anchor, later]).status, 0)
})

test('certificates that hold beyond 2049, and long names, are read as they were written', () => {
  const authority = makeAuthority(now)
  const publicKey = createPublicKey(makeKey())
  const from = Date.UTC(2049, 11, 31)
  const name = 'ä,+="\\<>; '.repeat(40)
  const certificate = new X509Certificate(issue(authority, { publicKey, owner: { name, role: 'node' }, now: from }))
  assert.equal(Date.parse(certificate.validTo), from + 30 * 86_400_000)
  assert.equal(identityOf(certificate)?.name, name)
  assert.match(certificate.serialNumber, /^[4-7][0-9A-F]{31}$/)
})

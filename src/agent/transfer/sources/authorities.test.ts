import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { connect } from 'node:tls'
import { isPolycastError } from '../../../system/errors.ts'
import { trustedAuthorities, type AuthorityOptions } from './authorities.ts'
import { createHttpSource } from './http-source.ts'
import { CERTIFICATE } from './testing/certificate.ts'
import { readAll, testBytes } from './testing/source-conformance.ts'
import { serve, UnrulyServer } from './testing/unruly-server.ts'

async function folder(t: TestContext): Promise<string> {
  const directory = await mkdtemp(path.join(tmpdir(), 'polycast-authorities-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  return directory
}

/** Whether the test server is trusted under these options. */
async function isTrusted(t: TestContext, options: Partial<AuthorityOptions>): Promise<boolean> {
  const server = await UnrulyServer.start('https')
  t.after(() => server.close())
  const secureContext = await trustedAuthorities({ caFile: '', given: [], environment: {}, ...options })
  const socket = connect({ host: '127.0.0.1', port: server.port, secureContext })
  return new Promise((resolve) => {
    socket.once('secureConnect', () => resolve(true)).once('error', () => resolve(false))
    t.after(() => socket.destroy())
  })
}

test('the authorities of the environment are trusted, in the places of OpenSSL and Node', async (t) => {
  const directory = await folder(t)
  const file = path.join(directory, 'company.pem')
  await writeFile(file, `# Example Company\n${CERTIFICATE}`)
  await mkdir(path.join(directory, 'empty'))
  assert.equal(await isTrusted(t, {}), false)
  assert.equal(await isTrusted(t, { environment: { SSL_CERT_FILE: file } }), true)
  assert.equal(await isTrusted(t, { environment: { SSL_CERT_DIR: `${directory}/empty:${directory}` } }), true)
  assert.equal(await isTrusted(t, { environment: { NODE_EXTRA_CA_CERTS: file } }), true)
  assert.equal(await isTrusted(t, { environment: { SSL_CERT_FILE: `${file}.not-there`, SSL_CERT_DIR: '/not/there' } }), false)
  assert.equal(await isTrusted(t, { caFile: file }), true)
})

test('an authority that is added to a file while the agent runs is trusted from then on', async (t) => {
  const file = path.join(await folder(t), 'bundle.pem')
  await writeFile(file, 'nothing yet')
  assert.equal(await isTrusted(t, { environment: { SSL_CERT_FILE: file } }), false)
  await writeFile(file, CERTIFICATE)
  assert.equal(await isTrusted(t, { environment: { SSL_CERT_FILE: file } }), true)
})

test('a ca-file that is of no use is an error that names it', async (t) => {
  const directory = await folder(t)
  await writeFile(path.join(directory, 'key.pem'), 'no certificate')
  for (const [name, reason] of [
    ['key.pem', /no certificate in PEM/],
    ['missing.pem', /does not exist/],
  ] as const) {
    await assert.rejects(
      trustedAuthorities({ caFile: path.join(directory, name), given: [], environment: {} }),
      (error) => isPolycastError(error, 'config-invalid') && error.message.includes(name) && reason.test(error.message),
    )
  }
})

test('an authority that nobody knows is named, with the option that adds it', async (t) => {
  const server = await UnrulyServer.start('https')
  t.after(() => server.close())
  server.on('/a', serve({ bytes: testBytes(10) }))
  await assert.rejects(
    readAll(createHttpSource(server.url('/a'))),
    (error) => isPolycastError(error, 'source-failed') && /the authority "polycast tests".*--ca-file/.test(error.message),
  )
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainFailure } from './connection-failure.ts'

function failure(code: string, reason?: string): Error {
  return Object.assign(new Error('80C2:error:0A000410:SSL routines:ssl3_read_bytes:../deps/openssl/ssl/record.c:1605'), { code, reason })
}

test("a failed handshake is explained for the expected kind of peer, and never with OpenSSL's own message", () => {
  for (const code of ['ERR_SSL_WRONG_VERSION_NUMBER', 'ERR_SSL_PACKET_LENGTH_TOO_LONG']) {
    assert.match(explainFailure(failure(code)), /plain http/)
    assert.match(explainFailure(failure(code), 'member'), /does not encrypt deliveries/)
    assert.match(explainFailure(failure(code), 'seed'), /no swarm port/)
  }
  const alert = failure('ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE', 'sslv3 alert handshake failure')
  assert.equal(explainFailure(alert), 'the connection could not be encrypted (sslv3 alert handshake failure)')
  assert.match(explainFailure(alert, 'seed'), /^something else answers TLS there/)
})

test('an errno is put into words, and an error that is worded already keeps its message', () => {
  assert.equal(explainFailure(failure('ECONNREFUSED'), 'seed'), 'connection refused (ECONNREFUSED)')
  assert.equal(explainFailure(new Error('the proxy refuses', { cause: failure('ECONNRESET') })), 'the proxy refuses')
})

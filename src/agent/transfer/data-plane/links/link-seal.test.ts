/** The server name that an outbound member sends, and its error if a firewall answers in the place of its seed. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { createServer } from 'node:tls'
import { requestRenewal } from '../../../credentials/certificates/join-client.ts'
import { CERTIFICATE, PRIVATE_KEY } from '../../sources/testing/certificate.ts'
import { ClusterTrust } from '../testing/cluster-trust.ts'
import { LinkSeal } from './link-seal.ts'

test('links and joins name a host but not an address, and a stranger that answers TLS is not taken for a machine to add', async (t) => {
  const names: string[] = []
  const SNICallback = (name: string, goOn: (error: null) => void): void => {
    names.push(name)
    goOn(null)
  }
  const stranger = createServer({ cert: CERTIFICATE, key: PRIVATE_KEY, SNICallback }, (socket) => socket.on('error', () => undefined))
  await once(stranger.listen(0, '127.0.0.1'), 'listening')
  t.after(() => stranger.close())
  const [{ port }, material] = [stranger.address() as AddressInfo, new ClusterTrust().material('till')]
  for (const host of ['hq.example.test.', '127.0.0.1']) {
    const opening = new LinkSeal(material).open(connect(port, '127.0.0.1'), undefined, 'standing', t.signal, host)
    await assert.rejects(opening, /something else answers TLS there/)
  }
  await assert.rejects(requestRenewal({ host: 'localhost', port }, material), { code: 'seed-unreachable' })
  assert.deepEqual(names, ['hq.example.test', 'localhost'])
})

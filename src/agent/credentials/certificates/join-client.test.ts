import assert from 'node:assert/strict'
import { createPublicKey } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { createServer, type TLSSocket } from 'node:tls'
import { issue, makeAuthority, makeKey } from './certificates.ts'
import { requestReach } from './join-client.ts'
import { CONVERSATION_MS, JOIN_PROTOCOL } from './join-protocol.ts'
import { jsonLine } from './json-lines.ts'

test('a conversation lasts as long as each step comes in time, and ends at a silence', async (t) => {
  const [authority, key, now] = [makeAuthority(Date.now()), makeKey(), Date.now()]
  const certificate = issue(authority, { publicKey: createPublicKey(key), owner: { name: 'hq', role: 'seed' }, now })
  const seed = createServer({ cert: certificate, key, ALPNProtocols: [JOIN_PROTOCOL] })
  await once(seed.listen(0, '127.0.0.1'), 'listening')
  t.after(() => seed.close())
  const place = { host: '127.0.0.1', port: (seed.address() as AddressInfo).port }
  t.mock.timers.enable({ apis: ['setTimeout'] })
  /** The seed greets just in time, and answers after `answerMs`. */
  const converse = async (answerMs: number): Promise<string> => {
    const asking = requestReach(place, { authorities: [authority.certificate], certificate, key, revoked: [] }, { isNameOnly: true })
    const [socket] = (await once(seed, 'secureConnection')) as [TLSSocket]
    socket.on('error', () => undefined)
    t.mock.timers.tick(CONVERSATION_MS - 1)
    socket.write(jsonLine({ now, authorities: [] }))
    await Promise.race([once(socket, 'data'), asking])
    t.mock.timers.tick(answerMs)
    socket.end(jsonLine({ trial: { closed: [] } }))
    return (await asking).member
  }
  assert.equal(await converse(CONVERSATION_MS - 1), 'hq')
  await assert.rejects(converse(CONVERSATION_MS), /no answer within 5/)
})

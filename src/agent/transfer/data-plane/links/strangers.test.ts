import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import type { TLSSocket } from 'node:tls'
import { temporaryDirectory } from '../../../../outputs/testing/sample-source.ts'
import { MAX_APPLICANTS, Strangers } from './strangers.ts'

test('when one address has all places of applicants, it gets no further one, and another address still does', async (t) => {
  const ignore = async (): Promise<void> => undefined
  const strangers = new Strangers(temporaryDirectory(t), ignore, ignore)
  const addresses = [...Array<string>(MAX_APPLICANTS + 1).fill('192.0.2.1'), '192.0.2.2']
  const sockets = addresses.map((remoteAddress) => Object.assign(new PassThrough(), { remoteAddress }))
  const served = sockets.map((socket) => strangers.serve(socket as unknown as TLSSocket))
  const refused = sockets.flatMap(({ destroyed }, number) => (destroyed ? number : []))
  for (const socket of sockets) socket.destroy()
  await Promise.all(served)
  assert.deepEqual(refused, [MAX_APPLICANTS - 1, MAX_APPLICANTS])
})

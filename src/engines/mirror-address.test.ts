/** The address that setup gives to engines, depending on which programs listen on the machine. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { TUNNEL_REFUSAL } from '../core/lib/mirror/mirror-ports.ts'
import { parseMirror } from './image-names.ts'
import { chooseMirror, holderOf, portOf, warningAbout, type Holder } from './mirror-address.ts'
import type { EngineFailure } from './setup-failure.ts'

type Row = readonly [
  what: string,
  holders: Readonly<Record<number, Holder>>,
  ports: { given?: number; earlier?: number; isMirrorNamed?: true; firstOpen?: number },
  expected: string,
]

const CHOICES: readonly Row[] = [
  ['no agent runs yet', {}, {}, '127.0.0.1:501'],
  ['the agent has both ports', { 501: 'agent', 5001: 'agent' }, {}, '127.0.0.1:501'],
  ['the agent has left 5001 to a registry', { 501: 'agent', 5001: 'other' }, {}, '127.0.0.1:501'],
  ['the agent has no privilege', { 5001: 'agent' }, {}, 'mirror-port-open'],
  ['any user may take the privileged port', { 501: 'agent' }, { firstOpen: 80 }, 'mirror-port-open'],
  ['the operator names it nevertheless', { 501: 'agent' }, { given: 501, firstOpen: 80 }, '127.0.0.1:501'],
  ['the operator names that port', { 5001: 'agent' }, { given: 5001 }, '127.0.0.1:5001'],
  ['a registry keeps the agent from its port', { 5001: 'other' }, {}, 'mirror-port-taken'],
  ['another program has the privileged port', { 501: 'other', 5001: 'agent' }, {}, 'mirror-port-taken'],
  ['another program has the given port', { 501: 'agent', 5002: 'other' }, { given: 5002 }, 'mirror-port-taken'],
  ['an earlier setup moves to the privileged port', { 501: 'agent', 5001: 'agent' }, { earlier: 5001 }, '127.0.0.1:501'],
  ['it stays if the operator has named it', { 5001: 'agent' }, { earlier: 5001, isMirrorNamed: true }, '127.0.0.1:5001'],
  ['an earlier version has chosen it', { 5001: 'agent' }, { earlier: 5001 }, 'mirror-port-open'],
  ['it never moves back', { 5001: 'agent' }, { earlier: 501 }, '127.0.0.1:501'],
  ['a port of the operator stays', { 501: 'agent' }, { earlier: 5002 }, '127.0.0.1:5002'],
]

for (const [what, holders, { given, earlier, isMirrorNamed, firstOpen = 1024 }, expected] of CHOICES) {
  test(`the address for engines: ${what}`, async () => {
    const at = (port: number | undefined): string | undefined => (port === undefined ? undefined : `127.0.0.1:${port}`)
    const chosen = chooseMirror(
      at(given),
      earlier === undefined ? undefined : { mirror: at(earlier)!, ...(isMirrorNamed && { isMirrorNamed }) },
      firstOpen,
      async (mirror) => holders[portOf(mirror)] ?? 'nobody',
    )
    assert.equal(await chosen.catch((error: unknown) => (error as EngineFailure).refusal.code), expected)
  })
}

test('holderOf tells the mirror apart from a registry, and from a program that does not speak HTTP', async (context) => {
  const holder = async (answer: string): Promise<Holder> => {
    const server = createServer((socket) => socket.resume().end(answer))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    context.after(() => server.close())
    return holderOf(parseMirror(`127.0.0.1:${(server.address() as AddressInfo).port}`))
  }
  assert.equal(await holder(`HTTP/1.1 405 Method Not Allowed\r\n\r\n${TUNNEL_REFUSAL}`), 'agent')
  assert.equal(await holder('HTTP/1.1 200 OK\r\n\r\n{}'), 'other')
  assert.equal(await holder('SSH-2.0-x\r\n'), 'other')
})

test('the privileged port gets a warning only if the agent has just the other one', async () => {
  const warningAt = (port: number, holders: Row[1]): Promise<string | undefined> =>
    warningAbout(`127.0.0.1:${port}`, async (mirror) => holders[portOf(mirror)] ?? 'nobody')
  assert.match((await warningAt(501, { 5001: 'agent' })) ?? '', /image setup --mirror 127\.0\.0\.1:5001$/)
  const others: [number, Row[1]][] = [
    [501, { 501: 'agent', 5001: 'agent' }],
    [501, {}],
    [501, { 5001: 'other' }],
    [5002, { 5001: 'agent' }],
  ]
  for (const [port, holders] of others) assert.doesNotMatch((await warningAt(port, holders)) ?? '', /listens only at/)
})

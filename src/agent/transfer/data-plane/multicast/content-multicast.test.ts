/** When a receiver joins a session of a content whose manifest still grows, and when it is not invited at all. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeLimits } from '../testing/node-limits.ts'
import { Bitfield } from '../../../../core/lib/bitfield.ts'
import { encodeInvitation } from '../../../../core/multicast/packets/invitation.ts'
import { ContentMulticast } from './content-multicast.ts'
import { Findings } from './network-findings.ts'
import { LimitShares } from './limit-shares.ts'
import { RateLimit } from '../rates/rate-limit.ts'
import { FakeSessions } from '../testing/fake-sessions.ts'
import { until } from '../../../../system/testing/test-time.ts'
import type { MulticastPart, MulticastSession } from './multicast-hosts.ts'

const INVITATION = encodeInvitation({
  sessionId: '0102030405060708',
  datagramBytes: 1472,
  blockSymbols: 200,
  group: '232.1.2.3',
  groupPort: 7422,
  sender: '10.0.0.1',
  controlPort: 5000,
  invited: 2,
  salt: new Uint8Array(16),
  keyId: new Uint8Array(0),
  app: new Uint8Array(0),
})

/** Invites a receiver that has some chunks, `foundBytes` of them from its own disk. Returns the time until it joins, by its clock. */
function joinsAfter(foundBytes: number): Promise<number> {
  return new Promise((resolve) => {
    let now = 0
    const have = new Bitfield(100)
    have.setRange(0, 6)
    const receive = (): void => {
      resolve(now)
      multicast.end()
    }
    const part = { settings: { isReceiving: true }, sessions: { receive }, keys: [] }
    const session = {
      peers: { contact: {} },
      host: { ...nodeLimits(), counts: {}, now: () => (now += 50) },
      stored: { have, info: () => ({ haveBytes: 600_000 }) },
      view: { knownChunks: have.length, isComplete: false, manifest: {} },
      peer: { have, wantedFrom: 0, isDone: false, options: { canReuse: true }, status: () => ({ receivedBytes: 600_000 - foundBytes }) },
      intake: { isSearched: true, isSupplied: false, hold: () => undefined },
    }
    const multicast = new ContentMulticast(part as unknown as MulticastPart, session as unknown as MulticastSession)
    multicast.heard('origin', INVITATION, true)
  })
}

test('a receiver whose chunks all came from other nodes joins without waiting for the search of its disk', async () => {
  assert.ok((await joinsAfter(0)) < 500)
})

test('a receiver that has found chunks on its own disk keeps searching before it joins', async () => {
  assert.ok((await joinsAfter(100_000)) >= 2000)
})

test('receivers that make the content themselves get no session, unless they give up with much still missing', async (t) => {
  const totalBytes = 10_000
  const names = ['a', 'b', 'c']
  const sessions = new FakeSessions()
  const open = (session: object): ContentMulticast => {
    const settings = { isReceiving: true, minReceivers: 2, minBytes: 1000, datagramBytes: 0 }
    const reached = names.map((name) => ({ name, interface: 'eth0', family: 4, datagramBytes: 1472 }))
    const shares = new LimitShares(new RateLimit(0, () => 0))
    const part = { settings, sessions, keys: [], reached, findings: new Findings(), shares }
    const common = {
      view: { manifest: { expectedBytes: totalBytes } },
      uploadBytesPerSec: Infinity,
      peer: { options: {} },
      host: { ...nodeLimits(), counts: {}, now: () => 0 },
    }
    const multicast = new ContentMulticast(part as unknown as MulticastPart, { ...common, ...session } as unknown as MulticastSession)
    t.after(() => multicast.end())
    return multicast
  }
  let looks = 0
  const peers = (): object[] => {
    looks++
    return names.map((id) => ({ id, haveBytes: 0, isComplete: false }))
  }
  const origin = open({ peers: { tracker: { peers } }, compression: {} })
  origin.becomeOrigin()
  const sessionsAfterLook = async (): Promise<number> => {
    const before = looks
    origin.origin!.changed()
    await until(() => looks > before)
    return sessions.senders.length
  }
  const [a, b, c] = names.map((name) => {
    const send = (_swarmId: string, { invitation }: { invitation: Uint8Array }): void => origin.heard(name, invitation, false)
    return open({ intake: { isSupplied: true }, peers: { contact: { link: { send } } } })
  })
  a!.supplied()
  b!.supplied()
  c!.originUp()
  assert.equal(await sessionsAfterLook(), 0)
  a!.supplyEnded(totalBytes - 999)
  b!.supplyEnded(0)
  assert.equal(await sessionsAfterLook(), 0)
  c!.supplyEnded(0)
  assert.equal(await sessionsAfterLook(), 1)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Endpoint } from '../../../core/gossip/codec/memberlist-messages.ts'
import { PROTOCOL } from '../membership/protocol.ts'
import { PacketTags, untag } from './packet-tags.ts'
import { versionsWith } from './protocol-versions.ts'

const PEER: Endpoint = { address: Uint8Array.of(127, 0, 0, 1), port: 7946 }
const PACKET = Uint8Array.of(8, 1, 2, 3)

/** A receiver, and the agent at `PEER`. `protocol` is the number with which that is listed. */
function bedOf(protocol: number | undefined) {
  const start = (): PacketTags => new PacketTags({ versionsAt: () => undefined, fetchKey: async () => undefined })
  const bed = { sender: start(), fetches: 0 }
  const receiver = new PacketTags({
    versionsAt: () => (protocol === undefined ? undefined : versionsWith(protocol)),
    fetchKey: async () => {
      bed.fetches++
      return bed.sender.key
    },
  })
  const counts = (bytes: Uint8Array): Promise<boolean> => new Promise((resolve) => receiver.check(PEER, untag(bytes), resolve))
  return { bed, start, receiver, counts }
}

test("a packet from an agent's address counts only with that agent's tag, and its key is fetched once for each start", async () => {
  const { bed, start, counts } = bedOf(PROTOCOL)
  const tagged = bed.sender.wrap(PEER, PACKET)
  assert.deepEqual([...untag(tagged).packet], [...PACKET])
  assert.deepEqual([await Promise.all([counts(tagged), counts(tagged)]), await counts(tagged), bed.fetches], [[true, true], true, 1])
  bed.sender = start()
  assert.deepEqual([await counts(bed.sender.wrap(PEER, PACKET)), bed.fetches], [true, 2])
  for (const forged of [PACKET, tagged, start().wrap(PEER, PACKET), Buffer.concat([bed.sender.wrap(PEER, PACKET), PACKET])])
    assert.equal(await counts(forged), false)
})

test('no other bytes count', async () => {
  const { counts } = bedOf(PROTOCOL)
  await fc.assert(
    fc.asyncProperty(
      fc.uint8Array({ maxLength: 40 }),
      async (bytes) => !(await counts(bytes)) && !(await counts(Uint8Array.of(0xf5, ...bytes))),
    ),
    { seed: 1 },
  )
})

test('Serf agents, older agents and other machines get no tags', async () => {
  for (const protocol of [0, 8]) {
    const { receiver, counts } = bedOf(protocol)
    assert.deepEqual([receiver.wrap(PEER, PACKET), await counts(PACKET)], [PACKET, true])
  }
  assert.equal(bedOf(PROTOCOL).receiver.wrap({ ...PEER, address: Uint8Array.of(10, 0, 0, 1) }, PACKET), PACKET)
})

test('an unlisted address is answered in its own form, but counts without a tag only if a member has named it as an older one', async () => {
  const { receiver, counts } = bedOf(undefined)
  assert.notEqual(receiver.wrap(PEER, PACKET), PACKET)
  receiver.noteForm(PEER, untag(PACKET))
  assert.deepEqual([receiver.wrap(PEER, PACKET), await counts(PACKET)], [PACKET, false])
  receiver.noteRecord({ ...PEER, versions: versionsWith(0) })
  assert.equal(await counts(PACKET), true)
  receiver.noteRecord({ ...PEER, versions: versionsWith(PROTOCOL) })
  assert.equal(await counts(PACKET), false)
})

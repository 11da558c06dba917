/** A receiver that gets datagrams together behaves like one that gets them one by one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../lib/random.ts'
import { loadKernel } from '../fec/load-kernel.ts'
import { fillSymbols, maxPayloadBytes } from '../packets/block-layout.ts'
import { DATA_HEADER_BYTES, TAGGED_FROM, writeDataHeader, writeTag } from '../packets/data-packet.ts'
import { sessionIdBytes } from '../packets/session-packets.ts'
import type { SessionCipher } from '../packets/session-types.ts'
import { testCipher } from '../testing/test-cipher.ts'
import { MulticastReceiver } from './multicast-receiver.ts'

const K = 40
const PARITY = 8
const SYMBOL_BYTES = 100
const DATAGRAM_BYTES = DATA_HEADER_BYTES + SYMBOL_BYTES
const BLOCKS = 12
const parameters = { sessionId: 'f011223344556677', datagramBytes: DATAGRAM_BYTES, blockSymbols: K }
const kernel = loadKernel()

/** The first runs of these blocks. Their sequence numbers wrap around. */
function packetsOf(payloads: readonly Uint8Array[], cipher: SessionCipher): Uint8Array[] {
  let sequence = 2 ** 32 - 100
  return payloads.flatMap((payload, block) => {
    const symbols = new Uint8Array((K + PARITY) * SYMBOL_BYTES)
    const source = symbols.subarray(0, K * SYMBOL_BYTES)
    fillSymbols(source, cipher.sealBlock(block, payload))
    kernel.code.encode(source, K, SYMBOL_BYTES, 0, PARITY, symbols.subarray(source.length))
    return Array.from({ length: K + PARITY }, (_, index) => {
      const packet = new Uint8Array(DATAGRAM_BYTES)
      packet.set(sessionIdBytes(parameters.sessionId))
      packet.set(symbols.subarray(index * SYMBOL_BYTES, (index + 1) * SYMBOL_BYTES), DATA_HEADER_BYTES)
      writeDataHeader(packet, K, index, K + PARITY - 1 - index, sequence++, 7 * index, block)
      writeTag(packet, ...cipher.tagData(packet.subarray(TAGGED_FROM)))
      return packet
    })
  })
}

/** Loses, repeats, delays and damages a share of the packets. */
function disturbed(packets: readonly Uint8Array[], share: number, random: Random): Uint8Array[] {
  const result: Uint8Array[] = []
  for (const packet of packets) {
    const fault = random.float() < share ? random.below(5) : -1
    const copy = packet.slice()
    if (fault === 0) continue
    if (fault === 1) result.push(copy)
    if (fault >= 3) copy[random.below(fault === 3 ? DATA_HEADER_BYTES : DATAGRAM_BYTES)]! ^= 1 << random.below(8)
    result.splice(Math.max(0, result.length - (fault === 2 ? 3 : 0)), 0, copy)
  }
  return result
}

/** Gives the packets to a new receiver, in groups if `random` is given. Each block's buffer is given back. */
function receive(packets: readonly Uint8Array[], cipher: SessionCipher, random?: Random): { blocks: Uint8Array[]; status: object } {
  const options = { parameters, cipher, code: kernel.code, random: new Random('receiver'), name: 'r', app: new Uint8Array(0) }
  const receiver = new MulticastReceiver(options, 0)
  const blocks: Uint8Array[] = []
  for (let at = 0; at < packets.length;) {
    const group = packets.slice(at, (at += 1 + (random?.below(30) ?? 0)))
    const bytes = Uint8Array.from(group.flatMap((packet) => [...packet]))
    receiver.handle(random === undefined ? { type: 'packet', bytes } : { type: 'packets', bytes, datagramBytes: DATAGRAM_BYTES }, 1)
    for (const output of receiver.drain()) {
      if (output.type !== 'block') continue
      blocks.push(Uint8Array.from(output.payload))
      receiver.recycle(output.payload)
    }
  }
  return { blocks, status: receiver.status() }
}

for (const share of [0, 0.01, 0.1]) {
  test(`datagrams that come together give the same blocks and counts, with faults in a share of ${share}`, () => {
    for (let seed = 0; seed < 20; seed++) {
      const random = new Random(`streaks ${share} ${seed}`)
      const cipher = testCipher(kernel, 1, seed % 2 === 0)
      const length = maxPayloadBytes(parameters, cipher)
      const payloads = Array.from({ length: BLOCKS }, () => Uint8Array.from({ length }, () => random.below(256)))
      const packets = disturbed(packetsOf(payloads, cipher), share, random)
      const together = receive(packets, cipher, random)
      assert.deepEqual(together, receive(packets, cipher), `seed ${seed}`)
      if (share === 0) assert.deepEqual(together.blocks, payloads)
    }
  })
}

test('a later block is received into a buffer that was given back', () => {
  const cipher = { ...testCipher(kernel, 1), blockOverheadBytes: 0, sealBlock: unchanged, openBlock: unchanged }
  const options = { parameters, cipher, code: kernel.code, random: new Random('receiver'), name: 'r', app: new Uint8Array(0) }
  const receiver = new MulticastReceiver(options, 0)
  const [first, kept, third] = [1, 2, 3].map((fill) => new Uint8Array(maxPayloadBytes(parameters, cipher)).fill(fill))
  const payloads: Uint8Array[] = []
  for (const bytes of packetsOf([first!, kept!, third!], cipher)) {
    receiver.handle({ type: 'packet', bytes }, 1)
    for (const output of receiver.drain())
      if (output.type === 'block' && payloads.push(output.payload) === 1) receiver.recycle(output.payload)
  }
  assert.equal(payloads[1]!.buffer, payloads[0]!.buffer)
  assert.deepEqual(payloads.slice(1), [kept, third])
})

function unchanged(_block: number, bytes: Uint8Array): Uint8Array {
  return bytes
}

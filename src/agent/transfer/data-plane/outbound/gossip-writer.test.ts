import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { GossipWriter } from './gossip-writer.ts'

/** Makes a writer whose socket records the lengths of the messages in each write. If `isRead` is false, no write ever completes. */
function writerOf(isRead: boolean): { writer: GossipWriter; writes: number[][]; socket: Writable } {
  const writes: number[][] = []
  const socket = new Writable({
    writev(chunks, done): void {
      writes.push(chunks.map(({ chunk }) => (chunk as Buffer).length).filter((length) => length > 0))
      if (isRead) process.nextTick(done)
    },
  })
  const sendCall = (_frameType: number, body: Uint8Array): void => void socket.write(body)
  return { writer: new GossipWriter({ socket, isClosed: false, sendCall }), writes, socket }
}

test('messages go out in order, in writes below 16 KiB, and a longer message gets a write of its own', async () => {
  const { writer, writes } = writerOf(true)
  for (const length of [6000, 6001, 6002, 40_000, 1]) writer.add(new Uint8Array(length))
  writer.write()
  writer.add(new Uint8Array(2))
  writer.write()
  await setImmediate()
  assert.deepEqual(writes, [[6000, 6001], [6002], [40_000], [1, 2]])
})

test('at most a megabyte waits outside the link of a peer that does not read', () => {
  const { writer, socket } = writerOf(false)
  for (let count = 0; count < 300; count++) writer.add(new Uint8Array(10_000))
  writer.write()
  assert.ok(socket.writableLength >= 3_000_000 - 1024 * 1024)
  writer.flush()
  assert.equal(socket.writableLength, 3_000_000)
})

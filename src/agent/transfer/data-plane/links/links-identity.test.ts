/** Both ends of a connection identify each other by name and instance, before anything else is sent. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import test from 'node:test'
import { isPolycastError } from '../../../../system/errors.ts'
import { hello, LinksNode, speakTo, until } from '../testing/links-node.ts'
import { RIVAL_MS } from './links.ts'

const unreachable =
  (...texts: string[]) =>
  (error: unknown): boolean =>
    isPolycastError(error, 'member-unreachable') && texts.every((text) => error.message.includes(text))

test('a node that dials one member and reaches another learns which one answered, and sends it nothing', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  await assert.rejects(a.links.dial(b.address, 'c'), unreachable(b.address, 'b answers there, not c'))
  await until('b is left alone', () => b.links.count === 0 && a.links.count === 0)
  const link = await a.links.dial(b.address, 'b')
  assert.equal(link.name, 'b')
  await assert.rejects(a.links.dial(b.address, 'c'), unreachable('b answers there, not c'))
  assert.equal(link.isClosed, false, 'whoever is right is not disturbed')
  assert.equal(await a.links.dial(b.address, 'b'), link)
})

test('a node that reaches itself where another is meant says so', async (t) => {
  const a = await LinksNode.open(t, 'a')
  await assert.rejects(a.links.dial(a.address, 'b'), unreachable('this node itself answers there, not b'))
})

test('the called node refuses a connection that is meant for another, even if the caller does not check', async (t) => {
  const b = await LinksNode.open(t, 'b')
  const socket = await speakTo(b, t, hello('a', undefined, 'c'))
  const answer: Buffer[] = []
  socket.on('data', (piece: Buffer) => answer.push(piece))
  await once(socket, 'close')
  assert.match(Buffer.concat(answer).toString('latin1'), /this is b, not c/)
  assert.equal(b.last, undefined, 'it never counted as a connection')
})

test('a member that is at another address than was said is taken by the connection that it has made', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  const link = await b.links.dial(a.address, 'a')
  await until('a knows it', () => a.links.byName('b') !== undefined)
  assert.equal(await a.links.dial('127.0.0.1:1', 'b'), a.links.byName('b'), 'nobody listens there')
  assert.equal(link.isClosed, false)
})

test('of two machines by one name the one that was there first keeps its connection', async (t) => {
  const a = await LinksNode.open(t, 'a')
  const [b, copy] = [await LinksNode.open(t, 'b'), await LinksNode.open(t, 'b', undefined, undefined, 'copy')]
  const first = await b.links.dial(a.address, 'a')
  await until('a knows b', () => a.links.byName('b') !== undefined)
  await copy.links.dial(a.address, 'a')
  await until('the copy is refused', () => copy.closed.length === 1)
  assert.match(copy.closed[0]!, new RegExp(`another machine is called b, at ${b.address}`))
  assert.equal(first.isClosed, false)
  assert.equal(a.links.byName('b')!.remote!.address, b.address)
})

test('a member that has restarted elsewhere replaces its silent predecessor', async (t) => {
  const a = await LinksNode.open(t, 'a')
  // As after a power cut: nothing more comes from there, not even an end.
  await speakTo(a, t, hello('b'))
  await until('a knows b', () => a.links.byName('b') !== undefined)
  const after = await LinksNode.open(t, 'b', undefined, undefined, 'anew')
  await after.links.dial(a.address, 'a')
  await until('a asks whether the predecessor is there', () => a.timeouts.pending > 0)
  a.timeouts.advance(RIVAL_MS)
  await until('a takes the new one', () => a.links.byName('b')?.remote?.address === after.address)
})

test('a member that moves keeps its name, and its former connection is given up', async (t) => {
  const [a, b] = [await LinksNode.open(t, 'a'), await LinksNode.open(t, 'b')]
  await b.links.dial(a.address, 'a')
  await until('a knows b', () => a.links.byName('b') !== undefined)
  b.address = '127.0.0.9:7947'
  void b.links.moved()
  await until('b has dialled again, and a knows where it is', () => a.links.byName('b')?.remote?.address === b.address)
  assert.equal(a.links.count, 1)
})

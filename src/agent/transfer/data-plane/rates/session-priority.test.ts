import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Priority } from '../../../../core/lib/priority.ts'
import { SessionPriority } from './session-priority.ts'

class Peer {
  isFetching = true
  usual: Priority = 'normal'
  calls = 0
  readonly priority: SessionPriority<Peer>
  readonly #inbox: (() => void)[] = []
  #named: Priority[]

  constructor(...named: Priority[]) {
    this.#named = named
    this.priority = new SessionPriority({
      named: () => this.#named,
      usual: () => this.usual,
      isFetching: () => this.isFetching,
      tell: (peer, word) => peer.#inbox.push(() => peer.priority.heard(this, word)),
      changed: () => undefined,
    })
  }

  name(...named: Priority[]): void {
    this.#named = named
    this.priority.update()
  }

  /** Meets a new peer that fetches at a priority. */
  meet(priority: Priority): Peer {
    const peer = new Peer(priority)
    this.priority.met(peer)
    peer.priority.met(this)
    this.talk(peer)
    return peer
  }

  talk(peer: Peer): void {
    for (let call; (call = this.#inbox.shift() ?? peer.#inbox.shift()); this.calls++) call()
  }
}

test('a content has the highest priority of its users, and keeps the last priority when they have all gone', () => {
  const peer = new Peer('low', 'high')
  assert.equal(peer.priority.value, 'high')
  peer.name('low')
  peer.name()
  assert.equal(peer.priority.value, 'low')
})

test('a provider serves at the highest priority of the peers that are fetching from it', () => {
  const provider = new Peer('high')
  provider.isFetching = false
  provider.name()
  provider.meet('low')
  assert.equal(provider.priority.value, 'low')
  const usual = provider.meet('normal')
  assert.equal(provider.priority.value, 'normal')
  provider.priority.forget(usual)
  assert.equal(provider.priority.value, 'low')
})

test('two peers do not keep each other high after the urgent user has gone', () => {
  const peer = new Peer('normal', 'high')
  const other = peer.meet('normal')
  assert.equal(other.priority.value, 'high')
  peer.name('normal')
  peer.talk(other)
  assert.deepEqual([peer.priority.value, other.priority.value], ['normal', 'normal'])
})

test('on a node whose default priority is low, a neighbour can raise it only by naming high', () => {
  const provider = new Peer()
  provider.usual = 'low'
  provider.meet('normal')
  assert.equal(provider.priority.value, 'low')
  provider.meet('high')
  assert.equal(provider.priority.value, 'high')
})

test('peers at normal priority make no calls, and non-neighbours and unknown priorities are ignored', () => {
  const peer = new Peer('normal')
  peer.priority.heard(peer.meet('normal'), { urgent: true })
  peer.priority.heard(new Peer(), 'high')
  assert.deepEqual([peer.calls, peer.priority.value], [0, 'normal'])
})

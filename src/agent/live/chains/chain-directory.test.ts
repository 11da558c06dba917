import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_TIP } from '../../../core/live/batch.ts'
import { chainId } from '../../credentials/rights/member-limits.ts'
import { ManualClock } from '../../../system/testing/manual-clock.ts'
import type { Calls, ServiceLog } from '../../cluster/calls/member-calls.ts'
import { CHAIN_PREFIX, ChainGossip } from '../../cluster/gossip/chain-gossip.ts'
import { Directory } from './chain-directory.ts'
import type { Head } from './chain-messages.ts'

test("a head with the epoch of another member's chain is not listed, be it in a state or in a call", () => {
  const gossip = new ChainGossip({ set: async () => undefined, notify: async () => undefined })
  const calls = { selfName: 'reader', onChange: () => undefined } as unknown as Calls
  const directory = new Directory({ gossip, calls, clock: new ManualClock(), log: {} as ServiceLog })
  const epoch = `${chainId('seed', 'topic/config')}00000000`
  const head: Head = { kind: 'topic', name: 'config', epoch, bornAt: 0, keepMs: 1000, tip: EMPTY_TIP, parts: [], isLive: false }
  for (const node of ['web', 'seed']) gossip.take({ node, key: `${CHAIN_PREFIX}topic/config`, value: Buffer.from(JSON.stringify(head)) })
  assert.equal(directory.heard('db', head), undefined)
  assert.deepEqual(
    directory.find('topic', 'config').map(({ publisher }) => publisher),
    ['seed'],
  )
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Board } from '../../agent/operations/board/board-data.ts'
import { findNode, viewOf } from './board-view.ts'
import { boardWith } from './testing/sample-board.ts'
import { zonesOf } from './zones-view.ts'

test('the squares of seeds are marked, also of those that are down', () => {
  const nodes: Board['nodes'] = { s1: { zone: '', status: 'dead', isSeed: true }, web1: { zone: '', status: 'alive' } }
  const squares = zonesOf({ nodes } as Board).flatMap((zone) => zone.squares)
  assert.deepEqual(Object.fromEntries(squares.map(({ name, isSeed }) => [name, isSeed])), { s1: true, web1: false })
})

test('outbound members are grouped by site after the zones, even if a site has the name of a zone', () => {
  const board = boardWith({ states: 'rdrd', percents: [10, 100, 50, 100] }, (index) => [undefined, 'Lyon', 'Lyon', 'eu'][index])
  const view = viewOf({ ...board, node: { name: 'n0002', tags: [] } })
  const lines = view.zones.map(({ isSite, name, bar, summary }) => `${isSite ? 'site' : 'zone'} ${name} ${bar?.percent} %, ${summary}`)
  assert.deepEqual(lines, ['zone eu 10 %, 0 of 1 done', 'site eu 100 %, 1 of 1 done', 'site Lyon 75 %, 1 of 2 done'])
  assert.equal(view.sites, '3 outbound members at 2 sites, 1 site done')
  assert.deepEqual(Object.fromEntries(view.node!.facts), { Role: 'outbound member', Site: 'Lyon', Through: 'hq' })
  assert.equal(findNode(view, 'lyo'), 'n0001')
})

test('with hundreds of sites, those in trouble come first, and then those that are not done', () => {
  const view = viewOf(boardWith({ states: `${'d'.repeat(498)}rs`, percents: [] }, (index) => `shop${index}`))
  assert.equal(
    view.zones
      .slice(0, 4)
      .map(({ name }) => name)
      .join(' '),
    'shop499 shop498 shop0 shop1',
  )
  assert.equal(view.sites, '500 outbound members at 500 sites, 498 sites done, 1 site in trouble')
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chainId } from '../../credentials/rights/member-limits.ts'
import { LimitedLinks } from './link-rights.ts'

const epochOf = (publisher: string, key: string): string => `${chainId(publisher, key)}00000001`
const noticeOf = (publisher: string, key: string): Uint8Array => Buffer.from(`${epochOf(publisher, key)}ff`, 'hex')
const json = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value))

function till() {
  const links = new LimitedLinks()
  for (const [node, topic] of ['hq prices/eu', 'hq salaries', 'till sales/1', 'other sales/2'].map((pair) => pair.split(' ')))
    links.note(node!, `_polycast/topic/${topic}`, json({}))
  links.note('holder', '_polycast/held/x', json({ publisher: 'gone', head: { kind: 'topic', name: 'prices/us' } }))
  return links.rightsOf('till', { tags: {}, certifiedAt: 0, limits: { subscribe: ['prices/**'], publish: ['sales/*'] } })
}

test("of other members' state, a limited member sees versions and the keys of its own topics", () => {
  const keys = {
    'polycast-version': true,
    'users-key': false,
    '_polycast/topic/prices/eu': true,
    '_polycast/topic/salaries': false,
    '_polycast/stream/prices': false,
    '_polycast/listens/topic': true,
    '_polycast/listens/stream': false,
    '_polycast/removed/1': false,
    [`_polycast/held/${epochOf('gone', 'topic/prices/us')}`]: true,
    [`_polycast/cleared/${epochOf('hq', 'topic/salaries')}`]: false,
  }
  const rights = till()
  assert.deepEqual(Object.fromEntries(Object.keys(keys).map((key) => [key, rights.sees(key)])), keys)
})

test('a limited member announces only allowed topics, under its own epochs, and vouches for nobody', () => {
  const isAllowed = (key: string, value: unknown): boolean => till().allowed({ key, value: json(value), ttlMs: undefined }) !== undefined
  assert.ok(isAllowed('mood', 'fine'))
  assert.ok(isAllowed('_polycast/topic/sales/1', { epoch: epochOf('till', 'topic/sales/1') }))
  assert.ok(!isAllowed('_polycast/topic/sales/1', { epoch: epochOf('hq', 'topic/prices/eu') }))
  assert.ok(!isAllowed('_polycast/topic/prices/eu', { epoch: epochOf('till', 'topic/prices/eu') }))
  for (const key of ['held/x', 'cleared/x', 'unknown']) assert.ok(!isAllowed(`_polycast/${key}`, []), key)
})

test('the patterns that a limited member listens to are cut down to those of its token', () => {
  const told = (value: unknown): string =>
    Buffer.from(till().allowed({ key: '_polycast/listens/topic', value: json(value), ttlMs: undefined })!.value!).toString()
  assert.deepEqual([['prices/eu', 'salaries', '*/eu', 7], ['**'], null].map(told), ['["prices/eu"]', '["prices/**"]', '[]'])
})

test('a limited member hears the notices of the topics that it may read, and sends only its own', () => {
  const rights = till()
  const notices = [noticeOf('hq', 'topic/prices/eu'), noticeOf('hq', 'topic/salaries'), noticeOf('till', 'topic/sales/1')]
  const judged = [...notices, noticeOf('other', 'topic/sales/2'), new Uint8Array(0)].map((one) => [
    rights.hears(one),
    rights.mayNotify(one),
  ])
  assert.deepEqual(judged.map(String), ['true,false', 'false,false', 'false,true', 'false,false', 'false,false'])
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SharedPlaces } from './shared-places.ts'

/** Lets the addresses take places one after the other. Returns the numbers of those that lose theirs. */
function losersOf(maxPlaces: number, loser: 'oldest' | 'newest', addresses: readonly (string | undefined)[]): number[] {
  const places = new SharedPlaces<number>(maxPlaces, loser)
  return addresses.flatMap((address, number) => places.take(number, address) ?? [])
}

const many = (count: number, addressOf: (number: number) => string): string[] => Array.from({ length: count }, (_, at) => addressOf(at))

test('machines behind one address may have all places, like machines with an address each', () => {
  for (const addresses of [many(6, () => '192.0.2.1'), many(6, (at) => `10.${at}.0.1`), Array<undefined>(6).fill(undefined)]) {
    assert.deepEqual(losersOf(4, 'oldest', addresses), [0, 1])
    assert.deepEqual(losersOf(4, 'newest', addresses), [4, 5])
  }
})

test('a flood from one address or prefix takes the place of no other machine, whenever that has come', () => {
  const floods: [honest: string, flood: (number: number) => string][] = [
    ['192.0.2.2', () => '192.0.2.1'],
    ['192.0.2.2', (at) => `198.51.100.${at}`],
    ['::ffff:192.0.2.2', (at) => `::ffff:198.51.100.${at}`],
    ['2001:db8::2', () => '2001:db8::1'],
    ['2001:db8:0:1::1', (at) => `2001:db8::${at}`],
    ['2001:db8:1::1', (at) => `2001:db8:0:${at}00::1`],
    ['192.0.2.2', (at) => `2001:db8:${at}::1`],
  ]
  for (const [honest, flood] of floods)
    for (const loser of ['oldest', 'newest'] as const) {
      const losers = losersOf(8, loser, [honest, ...many(20, flood), honest, ...many(20, flood)])
      assert.deepEqual([losers.length, losers.includes(0), losers.includes(21)], [34, false, false], `${honest} ${loser}`)
    }
})

test('a place that was freed no longer counts against its address', () => {
  const places = new SharedPlaces<string>(3, 'oldest')
  for (const name of ['a1', 'a2', 'a3']) places.take(name, '192.0.2.1')
  for (const name of ['a2', 'a3', 'a3']) places.free(name)
  assert.deepEqual(
    ['b1', 'b2', 'b3'].map((name) => places.take(name, '192.0.2.2')),
    [undefined, undefined, 'b1'],
  )
  assert.deepEqual([...places.holders], ['a1', 'b2', 'b3'])
})

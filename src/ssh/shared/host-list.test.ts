import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isPolycastError } from '../../system/errors.ts'
import { MAX_HOSTS, targetsOf } from './host-list.ts'

const targets = (...entries: string[]) => targetsOf(entries.map((entry) => ({ entry, where: 'Line 1' })))
const names = (...entries: string[]) => targets(...entries).map(({ name }) => name)

test('an entry may have a user, a port and an IPv6 address', () => {
  const logins = targets('web1', 'deploy@web2:2222', 'ssh://ann@corp.example@web3', 'fd00::1', 'root@[fd00::2]:22', '[db-1]:23')
  assert.deepEqual(
    logins.map(({ user, host, port }) => [user, host, port]),
    [
      [undefined, 'web1', undefined],
      ['deploy', 'web2', 2222],
      ['ann@corp.example', 'web3', undefined],
      [undefined, 'fd00::1', undefined],
      ['root', 'fd00::2', 22],
      [undefined, 'db-1', 23],
    ],
  )
})

test('a range keeps its leading zeros, and several ranges in one entry give every combination', () => {
  assert.deepEqual(names('web[08-10]', 'db[9:10,12].eu'), ['web08', 'web09', 'web10', 'db9.eu', 'db10.eu', 'db12.eu'])
  assert.deepEqual(names('r[1-2]n[1,3]', '10.0.0.[1-2]'), ['r1n1', 'r1n3', 'r2n1', 'r2n3', '10.0.0.1', '10.0.0.2'])
})

test('a repeated entry counts once, and different logins to the same host get distinct names', () => {
  assert.deepEqual(names('web1', 'WEB1', 'web[1-2]'), ['web1', 'web2'])
  assert.deepEqual(names('gw:2201', 'gw:2202', 'ann@gw', 'gw_2201'), ['gw_2201', 'gw_2202', 'ann_gw', 'gw_2201-2'])
})

test('options, shell syntax, headings and invalid ports are refused, and the error names the line', () => {
  for (const entry of ['-oProxyCommand=x', '-l@web', 'a@-b', 'web$(id)', 'a b', '[web]', '[1-2]', 'web:0', 'web:65536', 'web:', 'web[3-1]'])
    assert.throws(() => targets(entry), /Line 1 has /, entry)
})

test('a list with too many hosts is refused before its ranges are fully expanded', () => {
  assert.equal(targets(`web[1-${MAX_HOSTS}]`).length, MAX_HOSTS)
  for (const entries of [['web[1-999999999]'], ['a[1-999]b[1-999]c[1-999]'], [`web[1-${MAX_HOSTS}]`, 'db']])
    assert.throws(() => targets(...entries), /at most 1000 hosts/)
})

test('arbitrary text is either refused, or gives unique names and hosts that ssh cannot mistake for options', async () => {
  const text = fc.string({
    unit: fc.constantFrom('a', 'B', '1', '02', '[1-2]', '[', ']', '-', ':', '::', '@', ',', '.', '%', ' ', "'"),
    maxLength: 6,
  })
  const holds = (entries: string[]): boolean => {
    try {
      const all = targets(...entries)
      const isPlain = all.every(({ name, host }) => /^[\w.-]{1,128}$/.test(name) && /^[\w:][\w:.%+-]*$/.test(host))
      return isPlain && new Set(all.map(({ name }) => name)).size === all.length
    } catch (error) {
      return isPolycastError(error, 'usage')
    }
  }
  await fc.assert(fc.property(fc.array(text, { maxLength: 2 }), holds), { numRuns: 3000 })
})

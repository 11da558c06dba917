import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WayChoice } from './ssh-way-choice.ts'

const MB = 1e6

interface Situation {
  readonly hosts: number
  readonly bytes: number
  /** Mbit/s of this machine's link, and of each host's. */
  readonly uplink: number
  readonly hostLink?: number
  readonly hasProgram?: boolean
  /** The hosts have an older file of the same size. */
  readonly isUpdate?: boolean
}

/** The way after a batch of the first host alone, and one of all hosts together. */
function wayOf({ hosts, bytes, uplink, hostLink = uplink, hasProgram = false, isUpdate = false }: Situation): string {
  const names = Array.from({ length: hosts }, (_, at) => `web${at}`)
  const choice = new WayChoice(names, 0)
  const batchAt = (mbit: number) => {
    const sent = Math.min(bytes / 4, 125 * mbit * 200)
    return { bytes: sent, wireBytes: sent, isCompressed: false, ms: sent / (125 * mbit), isTelling: true }
  }
  if (!hasProgram) choice.noteLackOfProgram()
  for (const name of names) choice.planned(name, { bytes, leftBytes: bytes, similarBytes: isUpdate ? bytes : 0 })
  choice.sent('web0', batchAt(Math.min(uplink, hostLink)), true)
  for (const name of names) choice.sent(name, batchAt(Math.min(uplink / hosts, hostLink)), false)
  return choice.isRelayBetter('web0') ? 'relay' : 'direct'
}

test('small deliveries, and those to one host, stay direct', () => {
  const situations = [
    { hosts: 3, bytes: 1000, uplink: 20 },
    { hosts: 500, bytes: 1000, uplink: 100, hasProgram: true },
    { hosts: 8, bytes: 50 * MB, uplink: 1000, hasProgram: true },
    { hosts: 1, bytes: 100 * MB, uplink: 100, hasProgram: true },
  ]
  assert.deepEqual(situations.map(wayOf), ['direct', 'direct', 'direct', 'direct'])
})

test("relaying is chosen where this machine's link is the limit, and not where each host's own is", () => {
  assert.equal(wayOf({ hosts: 8, bytes: 100 * MB, uplink: 50 }), 'relay')
  assert.equal(wayOf({ hosts: 8, bytes: 100 * MB, uplink: 1000, hostLink: 50 }), 'direct')
})

test('the program is sent only if the delivery pays for it', () => {
  const situation = { hosts: 4, bytes: 10 * MB, uplink: 20 }
  assert.deepEqual([wayOf(situation), wayOf({ ...situation, hasProgram: true })], ['direct', 'relay'])
})

test('one host is relayed if it may have most chunks, or if the delivery is so long that it should be able to resume', () => {
  assert.equal(wayOf({ hosts: 1, bytes: 100 * MB, uplink: 20, hasProgram: true, isUpdate: true }), 'relay')
  assert.equal(wayOf({ hosts: 1, bytes: 5000 * MB, uplink: 100 }), 'relay')
})

test('a huge delivery, or one with a low --rate, is relayed before a byte is sent, and other hosts follow unless they lack little', () => {
  for (const [bytes, rate] of [
    [5000 * MB, 0],
    [20 * MB, MB],
  ] as const) {
    const choice = new WayChoice(
      Array.from({ length: 20 }, (_, at) => `web${at}`),
      rate,
    )
    choice.planned('web0', { bytes, leftBytes: bytes, similarBytes: 0 })
    assert.ok(choice.isRelayBetter('web0'))
    choice.noteRelaying('web0')
    choice.forget('web0')
    choice.planned('web1', { bytes, leftBytes: bytes, similarBytes: 0 })
    choice.planned('web2', { bytes: 1000, leftBytes: 1000, similarBytes: 0 })
    assert.deepEqual([choice.isRelayBetter('web1'), choice.isRelayBetter('web2')], [true, false])
  }
})

test('an update whose older version is kept here is relayed before a byte is sent, if that version took a slow link', () => {
  const isRelayed = (keptBytesPerSec: number | undefined): boolean => {
    const choice = new WayChoice(['web0'], 0)
    choice.planned('web0', { bytes: 14 * MB, similarBytes: 14 * MB, leftBytes: 14 * MB }, keptBytesPerSec)
    return choice.isRelayBetter('web0')
  }
  assert.deepEqual([isRelayed(undefined), isRelayed(MB), isRelayed(12 * MB)], [false, true, false])
})

test('hosts stay direct if the program could not arrive before the timeout', () => {
  const isRelayed = (leftMs: number): boolean => {
    const hosts = Array.from({ length: 50 }, (_, at) => `web${at}`)
    const choice = new WayChoice(hosts, MB, () => leftMs)
    choice.noteLackOfProgram()
    choice.planned('web0', { bytes: 100 * MB, similarBytes: 0, leftBytes: 100 * MB })
    return choice.isRelayBetter('web0')
  }
  assert.deepEqual([isRelayed(0), isRelayed(600_000), isRelayed(30_000)], [true, true, false])
})

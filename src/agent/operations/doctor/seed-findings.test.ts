import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Member, MemberStatus } from '../../cluster/membership/member.ts'
import { seedFindings } from './seed-findings.ts'

function said(statuses: Record<string, MemberStatus>): string {
  const place = { address: '10.0.0.1', gossipPort: 1, swarmPort: 2, tags: {}, incarnation: 1, protocol: 0 }
  const members = Object.entries(statuses).map(([name, status]): Member => ({ ...place, name, status, isSeed: name.startsWith('s') }))
  return seedFindings(members)
    .map(({ sentence, advice }) => `${sentence} ${advice}`)
    .join()
}

test('the doctor warns unless two seeds are alive', () => {
  assert.match(said({ s1: 'alive', web1: 'alive' }), /^s1 is the only seed\..*polycast seed add NAME$/)
  assert.match(said({ s1: 'alive', s2: 'dead' }), /^s1 is the only live seed\..*Start the other seeds/)
  assert.match(said({ s1: 'left', web1: 'alive' }), /^No seed is alive/)
  assert.equal(said({ s1: 'alive', s2: 'suspect' }), '')
})

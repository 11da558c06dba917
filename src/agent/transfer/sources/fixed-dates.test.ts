import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { isFixedDate, withDateBelieved } from './fixed-dates.ts'
import { conditionOf, identify, isVersion, parseValidator, versionText, type Identity } from './http-identity.ts'

const REAL = '2026-03-04T10:17:23Z'

function identityOf(date: string, etag?: string, now = '2027-01-01T08:00:01Z'): Identity {
  const headers = { date: new Date(now).toUTCString(), 'last-modified': new Date(date).toUTCString(), 'content-length': '10240' }
  return identify(200, etag === undefined ? headers : { ...headers, etag })
}

function isBelieved(identity: Identity): boolean {
  assert.equal(isVersion(identity, identity, false), Object.keys(conditionOf(identity)).length > 0)
  return isVersion(identity, identity, false)
}

test('the dates of reproducible builds count as fixed, and others do not', () => {
  const dates = ['1970-01-01T00:00:01Z', '1980-02-01', '1985-10-26T08:15Z', '2000-01-01', '2024-01-01T00:00+01:00', '2023-11-14T22:13:20Z']
  for (const date of dates) assert.ok(isFixedDate(Date.parse(date)), date)
  for (const date of [REAL, '2015-10-21T07:28:00Z', 'no date']) assert.ok(!isFixedDate(Date.parse(date)), date)
})

test('a validator of date and length is believed only if the date is real, and older than the answer', () => {
  const etags = {
    none: undefined,
    nginx: '"1-2800"',
    apache: '"2800-f4240"',
    express: 'W/"2800-3e8"',
    caddy: '"gjdgxs7wg"',
    iis: '"80e5d6de1b19d1:0"',
    lighttpd: '"2711837291"',
  }
  for (const [server, etag] of Object.entries(etags)) {
    const found = [identityOf('1970-01-01T00:00:01Z', etag), identityOf(REAL, etag, REAL), identityOf(REAL, etag)].map(isBelieved)
    assert.deepEqual(found, [false, false, true], server)
  }
  assert.ok(!isBelieved(identityOf('1970-01-01T00:00:01Z', `"${hash('md5', '1.0-10240')}"`)), 'starlette')
})

test('with a fixed date an ETag of its own is believed, and so is the version of a reading that others may join', () => {
  for (const etag of [`"${hash('md5', 'bytes')}"`, '"v7"']) assert.ok(isBelieved(identityOf('1980-01-01', etag)), etag)
  assert.ok(isBelieved(parseValidator(withDateBelieved(versionText(identityOf('1980-01-01', '"1-2800"'))!))!))
})

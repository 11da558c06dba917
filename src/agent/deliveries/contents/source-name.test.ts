import assert from 'node:assert/strict'
import test from 'node:test'
import { withoutUndefined } from '../../../core/lib/testing/without-undefined.ts'
import { isPolycastError } from '../../../system/errors.ts'
import { kindOf } from '../../transfer/sources/kinds/source-kinds.ts'
import { loggable, parseGetSource, parseSendSource, withoutHeaders } from './source-name.ts'

const isTreeUrl = (url: string): boolean | undefined => kindOf(url).isTree(url)

test('a source is a URL, a path or a content id', () => {
  const id = 'ab'.repeat(32)
  assert.deepEqual(parseGetSource(id.toUpperCase()), { kind: 'id', id })
  assert.deepEqual(parseGetSource('deadbeef'), { kind: 'id', id: 'deadbeef' })
  assert.deepEqual(withoutUndefined(parseGetSource('http://h/a?b=1#c')), { kind: 'url', url: 'http://h/a?b=1', headers: {} })
  assert.deepEqual(parseGetSource('file:///a%20b'), { kind: 'path', path: '/a b' })
  assert.deepEqual(parseSendSource('/a/../b'), { kind: 'path', path: '/b' })
  assert.deepEqual(withoutUndefined(parseSendSource('https://h/')), { kind: 'url', url: 'https://h/', headers: {} })
})

test('other sources are refused', () => {
  for (const text of ['', 'abc', 'a/b', 'http://', 'http://h:99999/', `http://h/${'x'.repeat(9000)}`, 'file://elsewhere/x']) {
    assert.throws(
      () => parseGetSource(text),
      (error) => isPolycastError(error, 'source-unsupported'),
      text,
    )
  }
})

test('credentials of a URL become a header, those of a malformed one are not shown', () => {
  const { url, headers } = parseGetSource('https://ann:p%40ss%@h/x') as { url: string; headers: Record<string, string> }
  assert.equal(url, 'https://h/x')
  assert.equal(headers['authorization'], `Basic ${Buffer.from('ann:p@ss%').toString('base64')}`)
  assert.equal(
    (parseGetSource('https://ann:x@h/', { Authorization: 'Bearer t' }) as { headers: Record<string, string> }).headers['authorization'],
    'Bearer t',
  )
  for (const malformed of [
    'https://ann:secret@h:99999/',
    'ftp://ann:a/secret@h/',
    'https://ann:a@secret#1@h/',
    `ftp://ann:${'secret'.repeat(2000)}@h/`,
  ]) {
    assert.throws(
      () => parseGetSource(malformed),
      (error) => error instanceof Error && !error.message.includes('secret'),
    )
  }
  assert.throws(() => parseGetSource('ftp://ann:a/secret@h/'), { message: /write # as %23, \/ as %2F/ })
})

test('headers that HTTP does not allow are refused without being shown', () => {
  for (const headers of [{ 'a b': 'x' }, { a: 'secret\r\nx: y' }, { a: 'secret'.repeat(5000) }] as Record<string, string>[]) {
    assert.throws(
      () => parseGetSource('http://h/', headers),
      (error) => isPolycastError(error, 'usage') && !error.message.includes('secret'),
    )
  }
})

test('a query may hold a signature, so it is not logged', () => {
  assert.equal(loggable('https://h/a?X-Amz-Signature=abc'), 'https://h/a?…')
  assert.equal(loggable('/a?b'), '/a?b')
})

test('an s3: URL keeps its key as it is, and is recorded without its keys', () => {
  const source = parseGetSource('S3://b/a b%20#?', {}, undefined, { region: 'r', credentials: { accessKeyId: 'a', secretAccessKey: 's' } })
  assert.deepEqual(withoutUndefined(withoutHeaders(source)), { kind: 'url', url: 's3://b/a b%20#?', hasHeaders: true, s3: { region: 'r' } })
  assert.deepEqual(['s3://b', 's3://b/', 's3://b/p/', 's3://b/p', 'https://h/'].map(isTreeUrl), [true, true, true, false, false])
  assert.throws(() => parseGetSource('s3://id:hunter2/x@b/k'), { code: 'source-unsupported', message: /^(?!.*hunter2)/ })
})

test('a relative path is refused with the advice to make it absolute', () => {
  assert.throws(() => parseSendSource('build/app'), { code: 'source-unsupported', message: /must be absolute/, advice: /absolute path/ })
})

test('the token of an hf:// source is a header, and is never recorded', () => {
  const source = parseSendSource('HF://o/n@v1', {}, undefined, undefined, { token: 'secret', include: ['*.json'] })
  assert.deepEqual(source, { kind: 'url', url: 'hf://o/n@v1', headers: { authorization: 'Bearer secret' }, hub: { include: ['*.json'] } })
  assert.deepEqual(withoutUndefined(withoutHeaders(source)), {
    kind: 'url',
    url: 'hf://o/n@v1',
    hasHeaders: true,
    hub: { include: ['*.json'] },
  })
  const message = /^(?!.*secret)/
  assert.throws(() => parseGetSource('hf://ann:secret@o/n'), { code: 'source-unsupported', message })
  assert.throws(() => parseGetSource('hf://o/n', {}, undefined, undefined, { endpoint: 'http://a:secret@h' }), { code: 'usage', message })
})

test('a repository of a hub is a directory, and only the hub can tell what a path in it is', () => {
  for (const url of ['hf://o/n', 'hf://datasets/o/n@v1', 'hf://o/n/a/']) assert.equal(isTreeUrl(url), true, url)
  for (const url of ['hf://o/n/a', 'hf://datasets/o/n/a']) assert.equal(isTreeUrl(url), undefined, url)
})

import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import * as fc from 'fast-check'
import { withoutUndefined } from '../../../../core/lib/testing/without-undefined.ts'
import { UnrulyServer } from '../testing/unruly-server.ts'
import { listObjects, parsePage } from './bucket-listing.ts'

function page(keys: readonly string[], rest: string = ''): string {
  const contents = keys.map((key) => `<Contents><Key>${key}</Key><ETag>&quot;e&#34;</ETag><Size>3</Size></Contents>`)
  return `<?xml version="1.0"?>\n<ListBucketResult xmlns="x">${contents.join('')}${rest}</ListBucketResult>\n`
}

function more(token: string): string {
  return `<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`
}

/** Lists the keys of a fake store, which serves each of `pages` under its continuation token. */
async function keysOf(t: TestContext, pages: Record<string, string>): Promise<string[]> {
  const server = await UnrulyServer.start()
  t.after(() => server.close())
  for (const [token, xml] of Object.entries(pages)) server.on(`/${token}`, (_, response) => response.end(xml))
  const pageUrl = (token = 'first'): Promise<string> => Promise.resolve(server.url(`/${token}`).href)
  const keys: string[] = []
  for await (const { key } of listObjects({ location: 's3://b/', pageUrl, http: {}, signal: t.signal })) keys.push(key)
  return keys
}

test('keys are decoded only where the store says that it has encoded them', () => {
  const objects = (key: string): unknown => ({ objects: [{ key, bytes: 3, etag: 'e', modifiedAt: 0 }] })
  assert.deepEqual(withoutUndefined(parsePage(page(['a+b%2B%C3%BC'], '<EncodingType>url</EncodingType>'))), objects('a b+ü'))
  assert.deepEqual(withoutUndefined(parsePage(page([' a+b%2B&amp;lt;&#x1F600;']))), objects(' a+b%2B&lt;😀'))
})

test('pages are followed, empty ones too', async (t) => {
  assert.deepEqual(await keysOf(t, { first: page(['a'], more('x')), x: page([], more('y')), y: page(['b']) }), ['a', 'b'])
})

test('a truncated, endless or bogus listing never passes for a complete one', async (t) => {
  await assert.rejects(keysOf(t, { first: page(['a'], '<IsTruncated>true</IsTruncated>') }), /cut short/)
  await assert.rejects(keysOf(t, { first: page(['a'], more('first')) }), /does not come to an end/)
  await assert.rejects(keysOf(t, { first: page(['a']).slice(0, -10) }), /is not a listing of S3/)
  await assert.rejects(keysOf(t, { first: '<html>Console</html>' }), /is not a listing of S3/)
})

test('no damage to a page makes its reader throw', async () => {
  const xml = page(['a%2', 'b'], `<EncodingType>url</EncodingType>${more('t')}`)
  const damage = fc.constantFrom('', '<', '&', '&#x110000;', '&#xD800;', '%', '-1', '<Key>', '</Contents>')
  const property = fc.property(fc.nat(xml.length), fc.nat(20), damage, (at, cut, text) => {
    const parsed = parsePage(xml.slice(0, at) + text + xml.slice(at + cut))
    assert.ok(typeof parsed === 'string' || parsed.objects.every(({ bytes }) => Number.isSafeInteger(bytes) && bytes >= 0))
  })
  await fc.assert(property, { seed: 1, numRuns: 2000 })
})

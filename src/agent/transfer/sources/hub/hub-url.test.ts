import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../../../core/lib/random.ts'
import { isPolycastError } from '../../../../system/errors.ts'
import { formatHubUrl, hubNameOf, parseHubLocation, parseHubUrl, showHubLocation } from './hub-url.ts'

const MODEL = parseHubLocation('hf://o/n')

test('a source has a kind, a repository, a revision and a path', () => {
  for (const [url, kind, revision, path, name] of [
    ['hf://o/n', 'models', 'main', '', 'n'],
    ['HF://models/o/n/', 'models', 'main', '', 'n'],
    ['hf://datasets/o/n@v1.0/data/', 'datasets', 'v1.0', 'data/', 'data'],
    ['hf://o/n@refs/pr/12/a/b.json', 'models', 'refs/pr/12', 'a/b.json', 'b.json'],
    ['hf://o/n@refs/convert/parquet', 'models', 'refs/convert/parquet', '', 'n'],
    ['hf://o/n@fix%2Fit/a@1 %20?.txt', 'models', 'fix/it', 'a@1 %20?.txt', 'a@1 %20?.txt'],
  ] as const) {
    const location = parseHubLocation(url)
    assert.deepEqual([location, hubNameOf(location)], [{ kind, repository: 'o/n', revision, path }, name])
    assert.deepEqual(parseHubLocation(showHubLocation(location)), location)
  }
})

test('a source that could reach another route of the hub is refused', () => {
  for (const rest of ['gpt2', 'datasets/o', 'o/n@', 'o/..', 'o/n@..', 'o/n@%2e%2e', 'o/n/../x', 'o/n//x', 'o/n?x', 'o/n/a\nb'])
    assert.throws(() => parseHubLocation(`hf://${rest}`), { code: 'source-unsupported' }, rest)
  assert.throws(() => parseHubUrl('hf://o/n'), { code: 'source-unsupported' })
})

test('an endpoint may have a path, but no password', () => {
  assert.equal(parseHubUrl(formatHubUrl(MODEL, { endpoint: 'http://[::1]:80/hf/' }, false)).endpoint, 'http://[::1]/hf')
  for (const endpoint of ['hub.test', 'file:///etc', 'https://ann:secret@hub.test'])
    assert.throws(() => formatHubUrl(MODEL, { endpoint }, false), { code: 'usage', message: /^(?!.*secret).*HF_ENDPOINT/ })
})

test('the order of patterns does not count, and their length does', () => {
  assert.equal(formatHubUrl(MODEL, { include: ['a', 'b'] }, false), formatHubUrl(MODEL, { include: ['b', 'a', 'b'] }, false))
  assert.throws(() => formatHubUrl(MODEL, { exclude: ['a'.repeat(9000)] }, false), { code: 'rules-unusable' })
})

test('any text is refused, or reaches the owner unchanged', () => {
  const random = new Random('hub URLs')
  const parts = ['a', 'b', '/', '/', '@', '%2F', '%', '?', '#', '&', '+', ' ', '.', 'é', 'refs/pr/1', '\ud800']
  let accepted = 0
  for (let round = 0; round < 5000; round++) {
    const text = Array.from({ length: random.below(7) }, () => parts[random.below(parts.length)]).join('')
    try {
      const location = parseHubLocation(`hf://o/n${text}`)
      const access = { endpoint: 'http://hub.test', include: [text.replaceAll('\ud800', '')], exclude: [] }
      assert.deepEqual(parseHubUrl(formatHubUrl(location, access, true)), { ...location, ...access, allowsEmpty: true }, text)
      accepted++
    } catch (error) {
      if (!isPolycastError(error, 'source-unsupported') || !error.message.includes(`hf://o/n${text.split('?')[0]}`)) throw error
    }
  }
  assert.ok(accepted > 500)
})

/** The checks that `polycast send` makes before it gives an order. */
import assert from 'node:assert/strict'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { run } = await import('../testing/test-cli.ts')

test('an empty source is refused, and an empty destination gets a warning', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  for (const flags of [[], ['--watch'], ['--upload']]) {
    const refused = await run(api, 'send', '', '--to', 'all', ...flags)
    assert.equal(refused.code, 2)
    assert.match(refused.stderr, /send needs a path, and was given an empty one/)
  }
  const sent = await run(api, 'send', await api.bed.file('app.bin', Buffer.from('1')), '--to', 'all', '--dest', '')
  assert.equal(sent.code, 0, sent.stderr)
  assert.match(sent.stderr, /--dest is empty/)
})

test('an --include without any exclusion gets a warning', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const warns = async (...flags: string[]): Promise<boolean> =>
    (await run(api, 'send', api.bed.directory + '/missing', '--to', 'all', ...flags)).stderr.includes('--include only makes an exception')
  assert.deepEqual([await warns('--include', '*.conf'), await warns('--exclude', '*', '--include', '*.conf')], [true, false])
})

/** The checks that `polycast send` makes before it gives an order. */
import assert from 'node:assert/strict'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { run } = await import('../testing/test-cli.ts')

test('an empty source or destination is refused, and so is a setting that the source does not read', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  for (const flags of [[], ['--watch'], ['--upload']]) {
    const refused = await run(api, 'send', '', '--to', 'all', ...flags)
    assert.equal(refused.code, 2)
    assert.match(refused.stderr, /<source> is empty/)
  }
  const source = await api.bed.file('app.bin', Buffer.from('1'))
  for (const flag of ['--dest=', '--header=a:b']) assert.equal((await run(api, 'send', source, '--to', 'all', flag)).code, 2, flag)
  for (const fields of [{ dest: '' }, { headers: { a: 'b' } }, { exclude: [''] }]) {
    const answer = await api.ask('POST', '/v1/deliveries', { body: { source, selector: 'all', ...fields } })
    assert.match(answer.bytes.toString(), /dest|--header|pattern is empty/)
    assert.equal(answer.status, 400)
  }
})

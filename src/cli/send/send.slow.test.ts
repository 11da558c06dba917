/** The checks that `polycast send` makes before it gives an order. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { Bed } = await import('../../agent/deliveries/orders/testing/test-bed.ts')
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

test('several sources are refused if the agent is so old that it would change their destination', async (t) => {
  const asked = new Set<string | undefined>()
  const old = createServer(({ method }, response) => response.end(asked.add(method) && '{}'))
  await once(old.listen(0, '127.0.0.1'), 'listening')
  t.after(() => old.close().closeAllConnections())
  const bed = await Bed.open(t, [])
  const sources = await Promise.all(['a', 'b'].map((name) => bed.file(name, Buffer.from(name))))
  const { code, stderr } = await run(old.address() as AddressInfo, 'send', ...sources, '--to', 'all', '--dest', 'lib/')
  assert.deepEqual([code, /too old for several sources/.test(stderr), [...asked]], [2, true, ['GET']], stderr)
})

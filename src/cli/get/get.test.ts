import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { fail } = await import('../../system/errors.ts')
const { URL_A } = await import('../../agent/deliveries/orders/testing/test-bed.ts')
const { run } = await import('../testing/test-cli.ts')

test('a content that the agent loses before the command has read it is fetched again', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  const bytes = randomBytes(4096)
  api.bed.cluster.source(URL_A, bytes)
  const node = api.bed.node('n1')
  const read = node.read.bind(node)
  t.mock.method(node, 'read', (...args: Parameters<typeof read>) => {
    if (api.bed.of('n1').gets().length === 1) throw fail('content-not-found', { id: args[0], where: 'here' })
    return read(...args)
  })
  const output = join(api.bed.directory, 'out.bin')
  const { code, stderr } = await run(api, 'get', URL_A, '-o', output)
  assert.equal(code, 0, stderr)
  assert.deepEqual([await readFile(output), api.bed.of('n1').gets().length], [bytes, 2])
})

test('an empty answer replaces the bytes of a file only if that is allowed', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  api.bed.cluster.source(URL_A, Buffer.alloc(0))
  const output = join(api.bed.directory, 'list.txt')
  assert.equal((await run(api, 'get', URL_A, '-o', output)).code, 0)
  await writeFile(output, 'rows')
  assert.match((await run(api, 'get', URL_A, '-o', output)).stderr, /--allow source-empty/)
  assert.equal(await readFile(output, 'utf8'), 'rows')
  assert.equal((await run(api, 'get', URL_A, '-o', output, '--allow', 'source-empty')).code, 0)
  assert.equal(await readFile(output, 'utf8'), '')
})

test('a file from a source with credentials is private, unless --mode says otherwise', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  api.bed.cluster.source(URL_A, Buffer.from('key'))
  const output = join(api.bed.directory, 'tls.key')
  const modeAfter = async (...flags: string[]): Promise<number> => {
    const { code, stderr } = await run(api, 'get', URL_A, '-o', output, '--header', 'Authorization: Bearer example', ...flags)
    assert.equal(code, 0, stderr)
    return (await stat(output)).mode & 0o777
  }
  assert.deepEqual([await modeAfter(), await modeAfter('--mode', '0644'), await modeAfter()], [0o600, 0o644, 0o600])
  const kept = await run(api, 'get', URL_A, '--header', 'Authorization: Bearer example')
  const [, id] = /write it to a file with: polycast get (\w+) -o FILE/.exec(kept.stdout)!
  assert.equal((await run(api, 'get', id!, '-o', `${output}.copy`)).code, 0)
  assert.equal((await stat(`${output}.copy`)).mode & 0o777, 0o600)
})

test('--overwrite without an output is refused', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  assert.equal((await run(api, 'get', URL_A, '--overwrite')).code, 2)
})

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { Context } from '../client/context.ts'
import { get, type GetOptions } from './get.ts'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { fail } = await import('../../system/errors.ts')
const { URL_A } = await import('../../agent/deliveries/orders/testing/test-bed.ts')
const { run } = await import('../testing/test-cli.ts')

/** Runs a get that must succeed, and returns its output. It runs in this process, because a process of its own costs 0.3 s of CPU. */
async function getHere(t: TestContext, api: { port: number }, source: string, options: GetOptions): Promise<string> {
  using context = await Context.open({ api: `http://127.0.0.1:${api.port}` })
  const printed = { print: '', note: '' }
  for (const name of ['print', 'note'] as const) t.mock.method(context, name, (text: string) => void (printed[name] += text))
  assert.equal(await get(context, source, options), 0, printed.note)
  return printed.print
}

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
  await getHere(t, api, URL_A, { output })
  assert.deepEqual([await readFile(output), api.bed.of('n1').gets().length], [bytes, 2])
})

test('an empty answer replaces the bytes of a file only if that is allowed', async (t) => {
  const api = await TestApi.open(t, ['n1', 'seed1'])
  api.bed.cluster.source(URL_A, Buffer.alloc(0))
  const output = join(api.bed.directory, 'list.txt')
  await getHere(t, api, URL_A, { output })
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
  const header = ['Authorization: Bearer example']
  const modeOf = async (path: string): Promise<number> => (await stat(path)).mode & 0o777
  await getHere(t, api, URL_A, { output, header })
  assert.equal(await modeOf(output), 0o600)
  const { code, stderr } = await run(api, 'get', URL_A, '-o', output, '--header', ...header, '--mode', '0644')
  assert.deepEqual([code, await modeOf(output)], [0, 0o644], stderr)
  await getHere(t, api, URL_A, { output, header })
  assert.equal(await modeOf(output), 0o600)
  const [, id] = /write it to a file with: polycast get (\w+) -o FILE/.exec(await getHere(t, api, URL_A, { header }))!
  await getHere(t, api, id!, { output: `${output}.copy` })
  assert.equal(await modeOf(`${output}.copy`), 0o600)
})

test('--overwrite without an output is refused', async (t) => {
  const api = await TestApi.open(t, ['n1'])
  assert.equal((await run(api, 'get', URL_A, '--overwrite')).code, 2)
})

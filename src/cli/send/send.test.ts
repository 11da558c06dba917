/** The checks that `polycast send` makes before it gives an order. */
import assert from 'node:assert/strict'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { run, start } = await import('../testing/test-cli.ts')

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

test('a person is asked before a source without files is delivered, and a script is not', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const site = join(api.bed.directory, 'site')
  await mkdir(join(site, 'assets'), { recursive: true })
  const atTerminal = { CI: '', NODE_OPTIONS: '--import=data:text/javascript,process.stdin.isTTY=process.stderr.isTTY=true' }
  const send = async (answer: string, environment: NodeJS.ProcessEnv, ...flags: string[]) => {
    const running = start(api, ['send', site, '--to', 'all', '--detach', ...flags], environment)
    running.child.stdin?.end(answer)
    const { stderr } = await running.result
    return { isAsked: stderr.includes('Deliver it anyway?'), isRefused: stderr.includes('has no files to deliver') }
  }
  for (const answer of ['\n', '']) assert.deepEqual(await send(answer, atTerminal), { isAsked: true, isRefused: true })
  assert.deepEqual(await send('y\n', atTerminal), { isAsked: true, isRefused: false })
  for (const unasked of [send('', {}), send('', { ...atTerminal, CI: 'true' }), send('', atTerminal, '--allow-empty')])
    assert.deepEqual(await unasked, { isAsked: false, isRefused: false })
})

test('an --include without any exclusion gets a warning', async (t) => {
  const api = await TestApi.open(t, ['n1', 'n2'])
  const warns = async (...flags: string[]): Promise<boolean> =>
    (await run(api, 'send', api.bed.directory + '/missing', '--to', 'all', ...flags)).stderr.includes('--include only makes an exception')
  assert.deepEqual([await warns('--include', '*.conf'), await warns('--exclude', '*', '--include', '*.conf')], [true, false])
})

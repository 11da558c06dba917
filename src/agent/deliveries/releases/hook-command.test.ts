import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { anchored, programsIn } from './hook-command.ts'
import { ShellHooks } from './hooks.ts'

test("only programs and scripts that lie in the agent's directory become absolute", (context) => {
  const directory = temporaryDirectory(context)
  fs.mkdirSync(join(directory, 'hooks'))
  for (const name of ['hooks/go', 'check.sh']) fs.writeFileSync(join(directory, name), '')
  for (const expected of [
    '@./hooks/go now',
    'A=b exec @hooks/go && sh -e @check.sh; (@"hooks/go")',
    'if @hooks/go; then . @./check.sh; fi',
    './bin/migrate hooks/go',
    'check.sh >hooks/go',
    `echo 'a; hooks/go' "b; hooks/go"`,
    '@hooks/go; cd "$POLYCAST_PATH" && hooks/go',
    '(cd web && hooks/go); @hooks/go',
  ]) {
    const script = expected.replaceAll('@', '')
    assert.equal(anchored(script, directory, programsIn(script, directory)), expected.replaceAll('@', `'${directory}'/`))
  }
})

test("the hook of a release runs in its folder, and any other in the agent's directory", async (context) => {
  const path = fs.realpathSync(temporaryDirectory(context))
  const hooks = new ShellHooks(() => ({ hooks: ['where=pwd'], timeoutMs: 0, environment: {} }))
  const call = { deliveryId: 'one', action: 'deliver', dest: path, path } as const
  assert.equal((await hooks.run('where', { ...call, isRelease: true })).output, `${path}\n`)
  assert.equal((await hooks.run('where', call)).output, `${process.cwd()}\n`)
})

test("when the release and the agent's directory have the same program, the agent's file never runs in its place", async (context) => {
  const [own, path, cwd] = [temporaryDirectory(context), temporaryDirectory(context), process.cwd()]
  fs.writeFileSync(join(own, 'migrate'), 'echo agent')
  process.chdir(own)
  context.after(() => process.chdir(cwd))
  const run = async (command: string, areSendersOwn: boolean, folder = path): Promise<string> => {
    const hooks = new ShellHooks(() => ({ hooks: [`go=${command}`], timeoutMs: 0, environment: {}, areSendersOwn }))
    const { problem, output } = await hooks.run('go', { deliveryId: 'one', action: 'once', dest: folder, path: folder, isRelease: true })
    return problem ?? output.trim()
  }
  assert.deepEqual([await run('. ./migrate', false), await run('. ./migrate', true)], ['agent', 'agent'])
  fs.writeFileSync(join(path, 'migrate'), 'echo release')
  assert.equal(await run('. ./migrate', true), 'release')
  assert.match(await run('. ./migrate', false), /^was not run, .* write "\$POLYCAST_PATH"\/migrate or \/.*\/migrate\)$/)
  assert.equal(await run('. "$POLYCAST_PATH"/migrate', false), 'release')
  assert.equal(await run(`. ${own}/migrate`, false), 'agent')
  assert.equal(await run('. ./migrate', false, own), 'agent')
})

test('a hook of several lines ends at the first line that fails, unless it says otherwise', async () => {
  for (const [command, ...expected] of [
    ['false\necho restarted', 1, ''],
    ['false || true\n[ -e /none ] && echo found\necho restarted', 0, 'restarted\n'],
    ['set +e\nfalse\necho restarted', 0, 'restarted\n'],
    ['false; \\\necho restarted\n', 0, 'restarted\n'],
  ] as const) {
    const hooks = new ShellHooks(() => ({ hooks: [`go=${command}`], timeoutMs: 0, environment: {} }))
    const { exitCode, output } = await hooks.run('go', { deliveryId: 'one', action: 'deliver', dest: '/', path: '/' })
    assert.deepEqual([exitCode, output], expected, command)
  }
})

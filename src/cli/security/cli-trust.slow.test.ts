/** The commands of a secured cluster as processes of their own, against the API of a seed with fakes for members. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'node:test'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')
const { run } = await import('../testing/test-cli.ts')

test('tokens are made, listed and removed; a pipe gets the token alone, and the line for a machine hides it from ps', async (t) => {
  const api = await TestApi.open(t, ['s', 'n1'])
  const made = await run(api, 'token', 'create', '--name', 'web7', '--uses', '1', '--ttl', '15m')
  assert.match(made.stdout, /^pc1\.[\w-]{67}\n$/, made.stderr)
  assert.match(made.stderr, new RegExp(`^  echo ${made.stdout.trim()} \\| (?:sudo )?polycast up --join \\S+ --token -$`, 'm'))
  const access = await run(api, 'token', 'create', '--role', 'deliver', '--to', 'role=web', '--dest', 'app')
  assert.match(access.stdout, /^pca1\.\S+\n$/, access.stderr)
  const listed = await run(api, 'token', 'ls')
  assert.match(
    listed.stdout,
    /^ID +ROLE +NAME +USED +UNTIL +LAST USE +LIMITS\n\w{8} +node +web7 +0 of 1 +\S+ \S+ +never *\n\w{8} +deliver +deliver +- +\S+ \S+ +never +--to role=web.*\n$/,
  )
  const [, first = ''] = /^(\w{8}) +node/m.exec(listed.stdout) ?? []
  assert.equal((await run(api, 'token', 'rm', first)).stdout, `Token ${first} is revoked\n`)
  const [, order = ''] = /^(\w{8}) +deliver/m.exec(listed.stdout) ?? []
  const revoked = await run(api, 'token', 'rm', order)
  assert.deepEqual([revoked.code, revoked.stdout], [3, `Token ${order} is revoked\n`])
  assert.match(revoked.stderr, /^not told yet: n1; /m)
  const gone = await run(api, 'token', 'rm', first)
  assert.deepEqual([gone.code, /polycast token ls/.test(gone.stderr)], [1, true])
  for (const wrong of [
    ['--uses', '0'],
    ['--ttl', 'soon'],
    ['--role', 'king'],
    ['--role', 'read', '--to', 'role=web'],
    ['--name', 'a b'],
    ['--role', 'live'],
    ['--publish', 'a/b*'],
  ])
    assert.notEqual((await run(api, 'token', 'create', ...wrong)).code, 0, wrong.join(' '))
  assert.match((await run(api, 'token', 'create', '--ttl', '800d')).stderr, /--ttl can be .* at most 366d/)
  assert.match((await run(api, 'token', 'create', '--publish', 'a/**', '--play-stream', 'cam*')).stderr, /^Token for topics and streams/)
  assert.match((await run(api, 'token', 'ls')).stdout, / live .* --publish a\/\*\* --play-stream cam\*\n$/)
})

test('members that were not told of a revocation or a new authority are named', async (t) => {
  const api = await TestApi.open(t, ['s', 'n1', 'n2'])
  const { id } = JSON.parse((await run(api, 'token', 'create', '--name', 'n2', '--json')).stdout) as { id: string }
  const revoked = await run(api, 'revoke', 'n2')
  assert.match(revoked.stderr, new RegExp(`^token ${id} is removed, because n2 may know it`, 'm'))
  assert.deepEqual([revoked.code, revoked.stdout], [3, 'n2 is shut out\n'])
  assert.match(revoked.stderr, /^not told yet: n1; /m)
  const mistyped = await run(api, 'revoke', 'n9')
  assert.deepEqual([mistyped.code, mistyped.stdout, /polycast revoke n9 --force/.test(mistyped.stderr)], [1, '', true])
  const { id: group } = JSON.parse((await run(api, 'token', 'create', '--group', '--tag', 'role=web', '--json')).stdout) as { id: string }
  const forced = await run(api, 'revoke', 'n9', '--force')
  assert.equal(forced.stdout, 'n9 is shut out\n')
  assert.match(forced.stderr, new RegExp(`still valid;.*\\n  ${group} node group role=web\\n`))
  const rotated = await run(api, 'ca', 'rotate', '--json')
  assert.deepEqual(JSON.parse(rotated.stdout), { missing: ['n1', 'n2'] })
  assert.equal((await run(api, 'revoke', 's')).code, 2, 'a seed does not shut itself out')
})

test('a machine is prepared without an agent, and told what is wrong with its token', async (t) => {
  const api = await TestApi.open(t, ['s'])
  const data = join(api.bed.directory, 'fresh')
  const config = join(api.bed.directory, 'agent.yaml')
  writeFileSync(config, 'bind: 0.0.0.0\n')
  const made = await run(api, 'init', '--config', config, '--data', data, '--name', 'a', '--address', 'a.example:1234', '--json')
  const {
    command,
    name,
    token: first,
    expiresAt,
  } = JSON.parse(made.stdout) as Record<'command' | 'name' | 'token', string> & { expiresAt: number }
  assert.deepEqual([name, command], ['a', `echo ${first} | polycast join a.example:1234 --token -`])
  assert.ok(expiresAt <= Date.now() + 3_600_000, 'the first token ends within an hour')
  const other = join(api.bed.directory, 'other')
  for (const [token, text] of [
    ['pc1.abc', /not a join token: it has 7 characters/],
    [first, /did not issue a certificate: connection refused/],
  ] as const) {
    const joined = await run(api, 'join', '127.0.0.1:9', '--token', token, '--data', other)
    assert.notEqual(joined.code, 0)
    assert.match(joined.stderr, text)
  }
  assert.match((await run(api, 'join', '127.0.0.1', '--data', other)).stderr, /need --token/)
})

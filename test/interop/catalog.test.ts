/** Names, pinned copies, export and import by the command line: from a secured cluster to a new one with etcd. */
import assert from 'node:assert/strict'
import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import type { NameChange, NameInfo, NameList } from '#src/agent/deliveries/catalog/catalog-api.js'
import type { ErrorBody } from '#src/system/errors.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, KIB, sampleBytes, type Agent } from '../testing/cluster.ts'
import { Etcd, etcdMissing } from './testing/etcd.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

/** Both outputs of a command that must end with this code. */
async function said(agent: Agent, args: string[], code = 0): Promise<string> {
  const result = await agent.cli(...args)
  assert.equal(result.code, code, result.stderr)
  return result.stdout + result.stderr
}

async function codeOf(answer: Promise<{ error?: ErrorBody }>): Promise<string | undefined> {
  return (await answer).error?.code
}

test('the catalog of a secured cluster', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const s1 = await cluster.start('s1', { dataDirectory: await secured.directory('s1', 'seed') })
  const bytes = sampleBytes('app', 300 * KIB)
  const source = await cluster.file('app.bin', bytes)
  const id = (await s1.send(source, { selector: 'name=s1' })).contentId!
  assert.match(await said(s1, ['name', 'set', 'team/app:rc', 'app.bin']), new RegExp(`stands for ${id}\n.*only s1 has this change`))
  const [s2, web] = await Promise.all([
    secured.directory('s2', 'seed').then((dataDirectory) => cluster.start('s2', { join: [s1], dataDirectory })),
    secured.directory('web').then((dataDirectory) => cluster.start('web', { join: [s1], dataDirectory })),
  ])
  await cluster.joined(s1, s2, web)
  const backup = path.join(cluster.directory, 'backup', 'catalog.jsonl')

  await t.test('seeds change names, and the receivers of a content read them', async () => {
    assert.doesNotMatch(await said(s1, ['name', 'set', 'app:latest', 'name:team/app:rc', '--if', 'none']), /only/)
    assert.match(await said(web, ['name', 'rm', 'app:latest'], 1), /only seeds change names/)
    assert.doesNotMatch(await said(web, ['name', 'ls']), /app:latest/)
    await said(s1, ['send', 'name:app:latest', '--to', 'name=web'])
    assert.match(await said(web, ['name', 'ls']), /app:latest .*\nteam\/app:rc /)
    assert.deepEqual(await readFile(web.received('app.bin')), bytes)
    const output = path.join(cluster.directory, 'got.bin')
    await said(web, ['get', 'name:app:latest', '-o', output])
    assert.deepEqual(await readFile(output), bytes)
    assert.equal(await codeOf(web.api('GET', '/v1/catalog')), 'seed-needed')
    assert.equal(await codeOf(web.api('PUT', `/v1/contents/${id}/copies`, { copies: 1 })), 'seed-needed')
  })

  await t.test('a pinned copy of a content for some members is not for the others', async () => {
    const secret = (await s1.send(await cluster.file('secret', sampleBytes('secret', KIB)), { selector: 'name=s1' })).contentId!
    assert.match(await said(s1, ['content', 'pin', secret, '--copies', '2']), /pinned on s1, s2/)
    assert.equal((await s2.contents()).find((content) => content.id === secret)?.pinned, true)
    assert.equal((await web.get(secret)).error?.code, 'content-not-found')
    assert.equal((await s2.send(secret, { selector: 'name=web', dest: 'secret' })).state, 'done')
    assert.match(await said(s1, ['content', 'unpin', secret, '--copies']), /not pinned on s1, s2/)
  })

  await t.test('an export is for its owner alone, and replaces no file unasked', async () => {
    await cluster.file('backup/catalog.jsonl', Buffer.from('earlier'))
    assert.match(await said(s2, ['catalog', 'export', backup], 1), /already exists/)
    await said(web, ['catalog', 'export', backup, '--overwrite'], 1)
    assert.equal(await readFile(backup, 'utf8'), 'earlier')
    assert.match(await said(s2, ['catalog', 'export', backup, '--overwrite']), /exported 2 names/)
    assert.equal((await stat(backup)).mode & 0o777, 0o600)
    assert.deepEqual(await readdir(path.dirname(backup)), ['catalog.jsonl'])
    assert.match(await said(s1, ['catalog', 'import', backup]), /imported 0 names/)
    const foreign = await cluster.file('foreign', sampleBytes('foreign', 8192 * KIB))
    assert.match(await said(s1, ['catalog', 'import', foreign], 1), /Nothing was imported, because of line \d/)
  })

  await t.test('names outlive kill -9 of all seeds', async () => {
    await Promise.all([s1.end('SIGKILL'), s2.end('SIGKILL')])
    assert.equal(await codeOf(web.api('GET', '/v1/names/app:latest')), 'keepers-unreachable')
    await s2.start()
    assert.equal((await s2.api<NameInfo>('GET', '/v1/names/app:latest')).contentId, id)
    await Promise.all([s2.end('SIGKILL'), web.end('SIGKILL')])
  })

  await t.test(variation('a new cluster imports it into etcd, apart from other clusters there'), { skip: etcdMissing }, async (t) => {
    const etcd = await Etcd.open(t)
    const start = (name: string): Promise<Agent> => cluster.start(name, { flags: ['--catalog', etcd.url, '--cluster', name] })
    const [fresh, other] = await Promise.all([start('fresh'), start('other')])
    await writeFile(backup, `\uFEFF${(await readFile(backup, 'utf8')).replaceAll('\n', '\r\n')}`)
    assert.match(await said(fresh, ['catalog', 'import', backup]), /imported 2 names/)
    assert.match(await said(fresh, ['name', 'show', 'team/app:rc']), new RegExp(`content +${id}\nset .* at s1`))
    assert.match(await said(fresh, ['deliveries', 'ls']), /done .*app\.bin|app\.bin.* done/)
    assert.deepEqual(await other.api<NameList>('GET', '/v1/names'), { names: [] })
    const content = (await fresh.send(await cluster.file('next.bin', sampleBytes('next', KIB)), { selector: 'name=fresh' })).contentId!
    const moves = await Promise.all(
      [1, 2, 3, 4].map(() => fresh.api<Partial<NameChange>>('PUT', '/v1/names/app:latest', { content, if: id })),
    )
    assert.equal(moves.filter(({ before }) => before === id).length, 1)
    await etcd.kill()
    assert.equal(await codeOf(fresh.api('GET', '/v1/names/app:latest')), 'catalog-unreachable')
  })
})

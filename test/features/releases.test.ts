/** Rolling releases as an operator gives them, with real agents, directories and hooks. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { lstat, readFile, readlink, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { receiptOf, until, type Agent } from '../testing/cluster.ts'
import { Site } from '../testing/release-site.ts'

test('three seeds and three members', async (t) => {
  const site = await Site.open(t, ['s1', 's2', 's3'], ['w1', 'w2', 'w3'])
  const [[s1, s2, s3], [w1, , w3]] = [site.seeds as [Agent, Agent, Agent], site.webs as [Agent, Agent, Agent]]

  await t.test(
    'a hook fails in the second batch: that member runs the old version, the third batch waits, and undo takes it back',
    async () => {
      assert.equal((await (await site.release(s1, 'v1')).result).code, 0)
      assert.match(await readlink(w1.received('srv/current')), /^releases\/[0-9a-f]{12}$/)
      await site.cluster.file('v2/app/broken-on-w2', Buffer.alloc(0))
      const failed = await (await site.release(s1, 'v2', '--batch', '1,34%,100%')).result
      assert.equal(failed.code, 3)
      assert.match(failed.stdout, /^w2: failed {2}hook-failed: .*exited with 1.*\n {4}\| port 8080 is taken$/m)
      assert.match(failed.stderr, /has paused: 1 of 3 members failed; the limit is 0: w2[^]*polycast undo v2/)
      assert.deepEqual([site.versions, site.runsOf('v2')], ['v2 v1 v1', ['w1', 'w2']])
      assert.match((await w3.cli('deliveries', 'show', 'v2')).stdout, /: paused\nbatches of 1, 34%, 100%: 2 begun; paused[^]*w3: ready/)

      const undone = await w3.cli('undo', 'app')
      assert.equal(undone.code, 0, undone.stderr)
      assert.match(undone.stdout, /^w1: done {2}switched back/m)
      assert.match(undone.stdout, /^v2 is rolled back on .*; the release is v1 /m)
      assert.equal(site.versions, 'v1 v1 v1')
    },
  )

  await t.test(
    variation('several sources reach members from any directories, and a checked file shows the output of its hook'),
    async () => {
      const files = [await site.cluster.file('one/a.txt', Buffer.from('a')), await site.cluster.file('two/b.txt', Buffer.from('b'))]
      assert.match((await s1.cli('send', ...files, '--to', 'w1', '--release')).stderr, /several sources needs --dest/)
      const sent = await s1.cli('send', ...files, '--to', 'w1', '--dest', 'several/')
      assert.match(sent.stdout, /^1 of 1 member has a.txt and 1 more/m, sent.stderr)
      assert.equal(await readFile(w1.received('several/b.txt'), 'utf8'), 'b')
      const checked = await s1.cli('send', files[1]!, '--to', 'w1', '--dest', 'several/a.txt', '--check', 'reject', '--hook-output')
      assert.deepEqual([checked.code, await readFile(w1.received('several/a.txt'), 'utf8')], [3, 'a'])
      assert.match(checked.stderr, /^w1 \| check: b$/m)
    },
  )

  await t.test('the driver is cut off from the two other seeds: they go on, and it takes their history when it is back', async () => {
    const { command, letGo } = await site.rolling(s1, 'v3')
    s1.signal('SIGSTOP')
    await letGo()
    await until('a standby has finished', async () => (await s2.delivery('v3')).state === 'done')
    s1.signal('SIGCONT')
    assert.equal((await command.result).code, 0)
    assert.deepEqual(site.runsOf('v3'), ['w1', 'w2', 'w3'])
    assert.deepEqual((await s1.delivery('v3')).members, (await s3.delivery('v3')).members)
    await site.cluster.joined(...site.cluster.agents)
  })

  await t.test('shared paths, a repair, a forgotten --release, and the list of releases', async () => {
    await site.cluster.file('shop/app/storage/seed.db', Buffer.from('sample'))
    const seeding = ['--shared', 'storage/', '--before', 'restart-app', '--allow', 'shared-from-source']
    assert.equal((await (await site.release(s1, 'shop', ...seeding)).result).code, 0)
    assert.equal(await readFile(w1.received('srv/shared/storage/seed.db'), 'utf8'), 'sample')
    await rm(w1.received('srv/current/version'))
    const again = ['send', `${site.cluster.directory}/shop/app`, '--to', 'role=web', '--dest', 'srv']
    assert.match(
      (await s1.cli(...again, '--release', '--shared', 'storage/')).stdout,
      /^w1: done .* 1 file of the running release repaired$/m,
    )
    const dryRun = await s1.cli(...again, '--release', '--shared', 'storage/', '--dry-run')
    assert.deepEqual([dryRun.code, /storage/.exec(dryRun.stdout)], [0, null], dryRun.stdout)
    const forgetful = await s1.cli(...again, '--release', '--no-before', '--json')
    assert.deepEqual(
      [forgetful.code, /"hook":\{"name":"restart-app"/.test(forgetful.stdout), /beforeHook/.test(forgetful.stdout)],
      [0, true, false],
    )
    assert.ok((await lstat(w1.received('srv/current/storage'))).isSymbolicLink())
    const pattern = await s1.cli(...again, '--release', '--shared', 'sites/*/files/', '--dry-run')
    assert.deepEqual([pattern.code, /pattern or a list/.test(pattern.stdout)], [3, true], pattern.stderr)
    assert.match(pattern.stderr, /Give --shared once for each path/)
    for (const dest of [['srv'], ['srv/releases', '--delete']]) {
      const plain = await s1.cli(...again.slice(0, -1), ...dest)
      assert.deepEqual([plain.code, /^w1: failed {2}dest-has-releases/m.test(plain.stdout)], [3, true], plain.stderr)
    }
    const { stdout } = await w3.cli('releases', 'srv')
    assert.match(
      stdout,
      /^shop .* good, desired .*\nv3 .* good .*\nv2 .* halted .*\nv1 [^]*^w1 +shop .*3 of 3 members on the desired release$/ms,
    )
    await writeFile(path.join(receiptOf(await s1.delivery('v3'), 'w1').path!, 'version'), 'edited')
    await rm(path.join(receiptOf(await s1.delivery('v3'), 'w2').path!, 'version'))
    assert.match((await s2.cli('undo', 'srv')).stdout, /^w1: done {2}switched back .* differs from the release: 1 file changed/m)
    assert.equal(site.versions, 'edited v3 v3')
    assert.match((await (await site.release(s1, 'shop', ...seeding)).result).stderr, /has been undone/)
  })

  await t.test(variation('after a cancel, the summary says who runs what'), async () => {
    await site.cluster.file('halted/app/broken-on-w2', Buffer.alloc(0))
    assert.equal((await (await site.release(s1, 'halted', '--batch', '1')).result).code, 3)
    const { stdout } = await s2.cli('deliveries', 'cancel', 'halted')
    assert.match(stdout, /^now in use:\n {2}app \(halted\) on w1\n {2}app \(v3\) on w2, w3$/m)
  })

  await t.test('after a restart a standing order restores a missing file, and leaves the edited and the new ones', async () => {
    for (const name of ['lost', 'edited']) await site.cluster.file(`conf/${name}`, Buffer.from('delivered'))
    assert.equal((await s1.cli('send', `${site.cluster.directory}/conf`, '--to', 'name=w3', '--standing', '--delete')).code, 0)
    await w3.end('SIGKILL')
    await rm(w3.received('conf/lost'))
    for (const name of ['edited', 'new']) await writeFile(w3.received(`conf/${name}`), 'own')
    await w3.start()
    await until('the file is back', () => existsSync(w3.received('conf/lost')))
    const texts = await Promise.all(['lost', 'edited', 'new'].map((name) => readFile(w3.received(`conf/${name}`), 'utf8')))
    assert.deepEqual(texts, ['delivered', 'own', 'own'])
    await site.cluster.joined(...site.cluster.agents)
  })

  await t.test(variation('a machine that joins later gets a standing release, though the ordering node is gone'), async () => {
    const standing = await (await site.release(s1, 'v4', '--standing')).result
    assert.match(standing.stdout, /3 of 3 members have app[^]*members that join later get it too/)
    await s1.end('SIGKILL')
    site.webs.push(await site.cluster.start('w4', { join: [s2], flags: ['--gossip-profile', 'local', ...site.webFlags('w4')] }))
    await until('w4 has run its hook', () => site.runsOf('v4').includes('w4'))
    assert.equal(site.versions, 'v4 v4 v4 v4')
    assert.match((await w1.cli('deliveries', 'cancel', 'v4')).stdout, /^cancelled\n/)
  })
})

test(variation('two seeds, and the ordering one dies: it waits, says what to do, and resume goes on'), async (t) => {
  const site = await Site.open(t, ['s1', 's2'], ['w1', 'w2'])
  const { command, letGo } = await site.rolling(site.seeds[0]!, 'v1')
  await site.seeds[0]!.end('SIGKILL')
  await letGo()
  await until('the command says what to do', () => command.complained().includes('polycast deliveries resume v1'))
  assert.deepEqual(site.runsOf('v1'), ['w1'])
  assert.equal((await site.webs[1]!.cli('deliveries', 'resume', 'v1')).code, 0)
  assert.deepEqual([(await command.result).code, site.runsOf('v1')], [0, ['w1', 'w2']])
})

/** The flags of `polycast send` that choose among the files of a directory, and those that check before anything is changed. */
import assert from 'node:assert/strict'
import { chmod, mkdir, readdir, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, KIB, MIB, sampleBytes, type Agent, type CliResult } from '../testing/cluster.ts'

async function put(directory: string, files: Record<string, string | Uint8Array>): Promise<void> {
  for (const [name, bytes] of Object.entries(files)) {
    await mkdir(path.dirname(path.join(directory, name)), { recursive: true })
    await writeFile(path.join(directory, name), bytes)
  }
}

const namesIn = async (directory: string): Promise<string[]> => (await readdir(directory, { recursive: true })).toSorted()

function mustPass({ code, stdout, stderr }: CliResult): string {
  assert.equal(code, 0, stdout + stderr)
  return stdout + stderr
}

test('choosing files', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, n1] = (await cluster.startAll(['s', 'n1', 'n2', 'n3'])) as [Agent, Agent]
  const source = (name: string): string => path.join(cluster.directory, name)
  const send = (name: string, ...flags: string[]): Promise<CliResult> =>
    sender.cli('send', source(name), '--to', 'all', '--no-here', ...flags)

  await t.test('excluded files are neither sent nor removed', async () => {
    await put(source('app'), { index: '1', old: '1', 'a.log': '1' })
    mustPass(await send('app'))
    await rm(source('app/old'))
    await put(source('app'), { '.polycastignore': '\ufeff*.log\r\n', '.git/HEAD': '2', 'a.log': '2', 'keep.log': '2' })
    await put(n1.received('app'), { 'uploads/photo': 'own', 'stray/b.log': 'own', 'stray/c': 'own' })
    mustPass(await send('app', '--delete', '--exclude', '.git', '--exclude', '/uploads/', '--include', 'keep.log'))
    const kept = ['.polycastignore', 'a.log', 'index', 'keep.log', 'stray', 'stray/b.log', 'uploads', 'uploads/photo']
    assert.deepEqual(await namesIn(n1.received('app')), kept)
    assert.equal(await readFile(n1.received('app/a.log'), 'utf8'), '1')
    assert.match((await send('app', '--exclude', '*')).stderr, /has no files to deliver.*\n.*--allow source-empty/)
    assert.equal((await send('app/index', '--exclude', 'x')).code, 2)
  })

  const refusalOf = async (...words: Parameters<typeof send>): Promise<string> => {
    const { code, stdout, stderr } = await send(...words)
    assert.equal(code, 3, stdout + stderr)
    return stdout + stderr
  }

  await t.test('an empty source is refused only if a member would lose files, also as an upload and as a release', async () => {
    await mkdir(source('skeleton/logs'), { recursive: true })
    assert.doesNotMatch(mustPass(await send('skeleton', '--delete')), /no files/)
    await put(n1.received('skeleton'), { own: 'own' })
    for (const flags of [[], ['--upload'], ['--dry-run']])
      assert.match(await refusalOf('skeleton', '--delete', ...flags), /has no files for/)
    assert.deepEqual(await namesIn(n1.received('skeleton')), ['logs', 'own'])
    mustPass(await send('skeleton', '--delete', '--allow-empty'))
    assert.deepEqual(await namesIn(n1.received('skeleton')), ['logs'])
    const releasing = ['--release', '--dest', 'running']
    mustPass(await send('app', ...releasing))
    for (const flags of [[], ['--dry-run']]) assert.match(await refusalOf('skeleton', ...releasing, ...flags), /has no files for/)
    assert.ok((await readdir(n1.received('running/current'))).includes('index'))
  })

  await t.test(
    "a member refuses rsync's slashes, and a --delete that takes most of a directory that Polycast has never written",
    async () => {
      await put(source('blog'), { index: '1' })
      await put(n1.received('www'), { 'shop/index': 'own', 'wiki/index': 'own', index: 'own' })
      for (const flags of [[], ['--upload']])
        assert.match(await refusalOf('blog/', '--dest', 'www/', ...flags), /rsync would read[^]*send blog\/ --dest [^]*send blog --dest /)
      assert.match(await refusalOf('blog', '--dest', 'www', '--delete'), /With --delete, the delivery would remove 2 of the 3 files/)
      mustPass(await send('blog', '--dest', 'www', '--delete', '--allow', 'delete-removes-most'))
      assert.deepEqual(await namesIn(n1.received('www')), ['index'])
    },
  )

  await t.test('the uploads of one folder are one source, and another folder may not remove their files', async () => {
    for (const build of ['a1.js', 'b2.js']) {
      await rm(source('hashed'), { recursive: true, force: true })
      await put(source('hashed'), { [build]: build })
      mustPass(await send('hashed', '--upload'))
    }
    assert.match(await refusalOf('blog', '--dest', 'hashed', '--upload'), /Another source has delivered/)
    assert.deepEqual(await namesIn(n1.received('hashed')), ['b2.js'])
  })

  await t.test('a source of links that lead nowhere is refused, and --copy-links sends their targets', async () => {
    const blob = sampleBytes('blob', 300 * KIB)
    await put(source('blobs'), { blob })
    await mkdir(source('model'))
    for (const name of ['a', 'b']) await symlink('../blobs/blob', source(`model/${name}`))
    assert.match(await refusalOf('model'), /only symlinks[^]*--copy-links/)
    assert.doesNotMatch(mustPass(await send('model', '--copy-links')), /--copy-links/)
    for (const name of ['a', 'b']) assert.ok((await readFile(n1.received(`model/${name}`))).equals(blob))
  })

  await t.test(variation('the sender does not remove its own source'), async () => {
    const build = sender.received('own/build')
    await put(build, { a: '1', '.env': 'secret' })
    const here = (...flags: string[]): Promise<CliResult> => sender.cli('send', build, '--to', 'name=s', '--here', ...flags)
    assert.match((await here('--dest', 'own', '--delete')).stdout, /dest-not-writable.*would remove its own source/)
    const discarding = ['--dest', 'own/build', '--replace', '--delete', '--exclude', '.env', '--allow', 'excluded-removed']
    assert.match((await here(...discarding, '--mode', '0640')).stdout, /would remove the excluded files/)
    for (const flags of [['own/build/copy'], ['own/build', '--release']])
      assert.match((await here('--dest', ...flags)).stdout, /would write into its own source[^]*--no-here/)
    await symlink('a', path.join(build, 'link'))
    mustPass(await here(...discarding, '--copy-links'))
    mustPass(await here('--dest', 'own/build', '--delete', '--exclude', '.env'))
    await readlink(path.join(build, 'link'))
    await rm(path.join(build, 'link'))
    assert.deepEqual(await namesIn(sender.received('own')), ['build', 'build/.env', 'build/a'])
  })

  await t.test(variation("a dry run lists each member's changes without making them"), async () => {
    const big = sampleBytes('big', 3 * MIB)
    await put(source('site'), { big, same: '1', edited: '1', 'old/page': '1', script: '1' })
    mustPass(await send('site'))
    await rm(source('site/old'), { recursive: true })
    await put(source('site'), { big: big.fill(0, MIB, MIB + 3), edited: '2', new: 'new' })
    await chmod(source('site/script'), 0o755)
    await put(n1.received('site'), { own: 'own', 'a.log': 'own' })
    const before = await namesIn(n1.received(''))
    const lines = ['write    new', 'replace  big', 'replace  edited', 'adjust   script', 'remove   old/page']
      .map((line) => `  ${line}\n`)
      .join('')
    const head = (removed: string): string =>
      `would write 1 file, replace 2 files, adjust 1 file, remove ${removed}; 1 unchanged; lacks 1.0 MiB\n`
    const text = mustPass(await send('site', '--dry-run', '--delete', '--exclude', '*.log'))
    assert.ok(text.includes(`n2, n3: ${head('1 file')}${lines}n1: ${head('2 files')}${lines}  remove   own\ndry run: 3 of 3`), text)
    assert.match(mustPass(await send('site', '-n', '--replace')), /n1: would write 1 file, replace 4 files, remove 3 files/)
    assert.match(
      mustPass(await send('site', '-n', '--dest', 'a/b/c', '--mkdir')),
      /n1, n2, n3: would write 5 files; 0 unchanged; lacks 3\.0 MiB/,
    )
    assert.match(mustPass(await send('site', '-n', '--dest', 'r', '--release', '--batch', '1')), /n1, n2, n3: would write 5 files/)
    assert.match(mustPass(await send('site/same', '-n', '--dest', 'site/')), /n1, n2, n3: up to date/)
    assert.equal((await send('site', '-n', '--dest', 'a/b/c')).code, 3)
    assert.deepEqual(await namesIn(n1.received('')), before)
    assert.equal(await readFile(n1.received('site/edited'), 'utf8'), '1')
  })

  await t.test('a member over --max-delete changes nothing, and sending an empty directory reports the removals', async () => {
    await put(source('docs'), { a: '1', b: '1', c: '1', d: '1' })
    mustPass(await send('docs'))
    await rm(source('docs/d'))
    await put(source('docs'), { a: '2' })
    await put(n1.received('docs'), { 'own/file': 'own' })
    for (const flags of [['--delete', '-n'], ['--delete'], ['--replace']]) {
      const { code, stdout } = await send('docs', '--max-delete', '25%', ...flags)
      assert.equal(code, 3, stdout)
      assert.match(stdout, /n1: failed {2}too-many-removals: .*remove 2 of 5 files/)
      assert.match(stdout, /2 of 3 members/)
    }
    assert.equal(await readFile(n1.received('docs/a'), 'utf8'), '1')
    assert.equal((await send('docs', '--max-delete', '0')).code, 3)
    assert.equal((await send('docs', '--max-delete', 'few')).code, 2)
    for (const name of ['a', 'b', 'c']) await rm(source(`docs/${name}`))
    assert.match(mustPass(await send('docs', '--max-delete', '4', '--allow-empty')), /n1: done .* 4 files removed/)
    assert.deepEqual(await namesIn(n1.received('docs')), ['own', 'own/file'])
  })
})

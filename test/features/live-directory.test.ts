/** Directories that programs change while they are delivered, from the command line to the files of the members. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, eventsOf, MIB, sampleBytes } from '../testing/cluster.ts'

test('while files come, go and grow, an order that allows it delivers all that stay, and names those left out', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, member] = await cluster.startAll(['s', 'n1'])
  const spool = path.join(cluster.directory, 'spool')
  const kept = sampleBytes('kept', 3 * MIB)
  for (let i = 0; i < 200; i++) await cluster.file(`spool/keep${i}`, Buffer.from(`${i}`))
  await cluster.file('spool/large', kept)
  await cluster.file('spool/log', sampleBytes('log', 200_000))
  await writeFile(Buffer.from(path.join(spool, 'Café'), 'latin1'), 'menu')
  execFileSync('mkfifo', [path.join(spool, 'pipe')])

  let isOver = false
  // No name is used twice. A file that is written anew while it is read counts as half rewritten, and is refused.
  const work = async (): Promise<void> => {
    for (let i = 0; !isOver; i++) {
      await appendFile(path.join(spool, 'log'), 'a line\n')
      await mkdir(path.join(spool, `job${i}`), { recursive: true })
      await writeFile(path.join(spool, `job${i}`, 'part'), 'x'.repeat(100_000))
      await rm(path.join(spool, `job${i - 4}`), { recursive: true, force: true })
    }
  }
  const working = work()
  try {
    for (const dest of ['first', 'second', 'third']) {
      const sent = await sender!.cli(
        'send',
        spool,
        '--to',
        'all',
        '--no-here',
        '--dest',
        dest,
        '--json',
        '--allow',
        'source-open,source-incomplete',
      )
      assert.equal(sent.code, 0, sent.stdout)
      const last = eventsOf(sent).at(-1)
      assert.ok(last?.event === 'done')
      assert.ok(last.delivery.warnings?.includes(`${path.join(spool, 'pipe')} was left out: it is a pipe.`))
      const arrived = await readdir(member!.received(dest), { encoding: 'latin1' })
      assert.equal(arrived.filter((name) => name.startsWith('keep')).length, 200)
      assert.ok(arrived.includes('Café'))
      assert.ok(!arrived.includes('pipe'))
      assert.deepEqual(await readFile(path.join(member!.received(dest), 'large')), kept)
      const log = await readFile(path.join(member!.received(dest), 'log'))
      assert.deepEqual(log, (await readFile(path.join(spool, 'log'))).subarray(0, log.length))
      assert.ok(log.length >= 200_000)
    }
  } finally {
    isOver = true
    await working
  }
  const shown = await sender!.cli('send', spool, '--to', 'all', '--no-here', '--dest', 'shown')
  assert.match(shown.stderr, /pipe was left out: it is a pipe\.\n/)
})

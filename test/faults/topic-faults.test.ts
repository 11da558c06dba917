/** Topics while agents are killed, disks fill up, logs get lost and clocks jump. */
import assert from 'node:assert/strict'
import { readFileSync, statSync } from 'node:fs'
import { cp, readdir, rename, rm, stat, truncate, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { start, type Running } from '#src/cli/testing/test-cli.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { sampleSound } from '#src/core/live/testing/sample-sound.js'
import { Cluster, MIB, until, type Agent } from '../testing/cluster.ts'
import { listening, refusal, shell } from '../testing/shell.ts'
import { NO_DISK, smallDisk } from './testing/small-disk.ts'
import { accountedUpTo, knowsListeners, linesOf, messagesIn, missedIn, publish, subscribe } from '../testing/topic-lines.ts'

const HUNDRED_LINES = `${'x'.repeat(2000)}\n`.repeat(100)

test('two agents', async (all) => {
  const cluster = await Cluster.open(all)
  const [a, b] = (await cluster.startAll(['a', 'b'])) as [Agent, Agent]

  await all.test(
    'a publisher that comes back from a backup, or has removed its topic, uses numbers again: its subscribers are told, and read on',
    async (t) => {
      const { lines } = await subscribe(t, b, 'T')
      const arrives = async (payload: string): Promise<void> => {
        await publish(a, 'T', payload)
        await until(`${payload} arrives`, () => messagesIn(lines).at(-1)?.payload === payload)
      }
      await arrives('saved')
      await a.end('SIGTERM')
      await cp(a.dataDirectory, `${a.dataDirectory}-backup`, { recursive: true })
      await a.start()
      await arrives('lost')
      await a.end('SIGTERM')
      await rm(a.dataDirectory, { recursive: true })
      await rename(`${a.dataDirectory}-backup`, a.dataDirectory)
      await a.start()
      await arrives('restored')
      await a.end('SIGTERM')
      await cp(a.dataDirectory, `${a.dataDirectory}-backup`, { recursive: true })
      await a.start()
      await arrives('lost again')
      await a.end('SIGTERM')
      // This time the directory itself stays.
      for (const name of await readdir(a.dataDirectory)) await rm(path.join(a.dataDirectory, name), { recursive: true })
      await cp(`${a.dataDirectory}-backup`, a.dataDirectory, { recursive: true, preserveTimestamps: true })
      await a.start()
      await arrives('put back')
      await shell(t, a, 'polycast topic rm T')
      assert.deepEqual(await a.contents(), [])
      await arrives('anew')
      const told = lines
        .slice(1)
        .map((line) => (line.type === 'message' ? `${line.seq} ${line.payload}` : line.type === 'missed' && line.reason))
      assert.deepEqual(told, ['1 saved', '2 lost', 'reset', '2 restored', '3 lost again', 'reset', '3 put back', 'reset', '1 anew'])
    },
  )

  await all.test('when the disk shortens an open part after kill -9, the subscribers are told, and get the next message', async (t) => {
    for (const name of ['data', 'manifest']) {
      const { lines } = await subscribe(t, b, name)
      for (const payload of ['one', 'two', 'three']) await publish(a, name, payload)
      await until('all arrive', () => messagesIn(lines).length === 3)
      await a.end('SIGKILL')
      const contents = path.join(a.dataDirectory, 'contents')
      for (const id of await readdir(contents)) {
        const file = path.join(contents, id, name)
        await truncate(file, Math.floor((await stat(file)).size / 2))
      }
      await a.start()
      await publish(a, name, 'next')
      await until('the next one arrives', () => messagesIn(lines).at(-1)?.payload === 'next')
      assert.deepEqual(
        missedIn(lines).map(({ reason }) => reason),
        ['reset'],
      )
      await shell(t, a, `polycast topic rm ${name}`)
    }
  })

  await all.test('kill -9 of the publisher, and of the agent of a subscriber: each message that was confirmed comes, once', async (t) => {
    const running = await listening(t, b, 'K --json --as reader')
    const confirmed = new Map<number, string>()
    const publishOne = async (payload: string): Promise<number> => {
      const { firstSeq } = await publish(a, 'K', payload)
      assert.ok(!confirmed.has(firstSeq))
      confirmed.set(firstSeq, payload)
      return firstSeq
    }
    for (const [round, victim] of [a, b, a].entries()) {
      for (let number = 0; number < 150; number++) await publishOne(`${round} ${number}`.padEnd(4000))
      const last = publishOne(`${round} in the middle`).catch(() => undefined)
      await victim.end('SIGKILL')
      await last
      if (victim === b) await publishOne('while it is down')
      await victim.start()
    }
    await accountedUpTo(() => linesOf(running.printed()), await publishOne('the end'))
    const lines = linesOf(running.printed())
    assert.deepEqual(missedIn(lines), [])
    const messages = messagesIn(lines)
    for (const [seq, payload] of confirmed) assert.equal(messages[seq - 1]?.payload, payload)
  })
})

test(variation('pub --lines, stream send and a recording go on over a stop and a kill -9 of their agent'), async (t) => {
  const cluster = await Cluster.open(t)
  const a = await cluster.start('a')
  const api = { port: Number(a.http.split(':')[1]) }
  const begin = (...args: string[]): Running => {
    const running = start(api, args, { POLYCAST_API: a.http })
    t.after(() => void running.child.kill('SIGKILL'))
    running.child.stdin!.on('error', () => undefined) // It is killed at the end.
    return running
  }
  const [pub, source] = [begin('pub', 'T', '--lines'), begin('stream', 'send', 'radio', '--final')]
  let count = 0
  const feeding = setInterval(() => {
    source.child.stdin!.write(sampleSound(count, 1))
    pub.child.stdin!.write(`${++count}\n`)
  }, 40)
  t.after(() => clearInterval(feeding))
  await until('it is live', async () => (await shell(t, a, 'polycast stream ls')).includes('live'))
  await shell(t, a, 'polycast sub T --from 0 --count 1')
  const recording = begin('stream', 'play', 'radio', '--from', '1h', '-o', '-')
  const pieces: Buffer[] = []
  recording.child.stdout!.on('data', (piece: Buffer) => pieces.push(piece))
  const recordsMore = (before = pieces.length): Promise<unknown> => until('it records', () => pieces.length > before + 5)
  for (const [round, signal] of (['SIGTERM', 'SIGKILL'] as const).entries()) {
    await recordsMore()
    await a.end(signal)
    await until('all wait', () => [pub, source, recording].every((one) => one.stderr().split('Waiting for it').length > round + 1))
    await a.start()
    await until('all go on', () => [pub, source, recording].every((one) => one.stderr().endsWith('is back.\n')))
  }
  const file = path.join(cluster.directory, 'radio.ts')
  const toFile = shell(t, a, `polycast stream play radio -o - > ${file}`)
  await until('the file grows', () => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 5000)
  await recordsMore()
  clearInterval(feeding)
  for (const { child } of [pub, source]) child.stdin!.end()
  for (const { result } of [pub, recording]) assert.equal((await result).code, 0, (await result).stderr)
  assert.deepEqual([(await source.result).code, source.stderr().includes('may lack a part')], [1, true])
  const lines = Array.from({ length: count }, (_, index) => `${index + 1}\n`)
  assert.equal(await shell(t, a, `polycast sub T --from 0 --count ${count}`), lines.join(''))
  const kept = await (await fetch(`http://${a.http}/live/radio.ts?from=1h`)).arrayBuffer()
  assert.ok(Buffer.concat(pieces).equals(Buffer.from(kept)))
  await toFile
  assert.deepEqual(readFileSync(file).subarray(-4000), Buffer.from(kept).subarray(-4000))
})

test('retained values outlive their publisher and a restart of all others, and stay cleared; a report names a dead listener', async (t) => {
  const cluster = await Cluster.open(t)
  const [a, ...others] = (await cluster.startAll(['a', 'b', 'c', 'd'])) as [Agent, Agent, Agent, Agent]
  for (const key of ['cellar', 'front', 'roof']) await publish(a, `doors?report=true&key=${key}`, key)
  await subscribe(t, a, 'other')
  await knowsListeners(others[0], 'other', 1)
  for (const value of ['old', 'new']) await publish(a, 'config?report=true', value)
  await until('others keep it', async () =>
    (await Promise.all(others.map((one) => one.metric('polycast_live_pushed_bytes_total')))).some(Boolean),
  )
  for (const one of others) await until('it is known', async () => JSON.stringify(await one.api('GET', '/v1/topics')).includes('config'))
  await publish(a, 'config?report=true', 'newest')
  await a.end('SIGKILL')
  for (const one of others) assert.equal(await shell(t, one, 'polycast sub config --last 1 --count 1'), 'newest\n')
  const { code, stdout } = await others[0].cli('pub', 'other', 'x', '--report')
  assert.deepEqual([code, stdout], [3, '1 message: at 0 of 1 listening node; missing: a\n'])

  const [b, c, d] = others
  for (const one of others)
    await until('the doors are known', async () => JSON.stringify(await one.api('GET', '/v1/topics')).includes('doors'))
  assert.match(await shell(t, b, 'polycast topic clear doors --key cellar'), /until a can take it/)
  await Promise.all(others.map((one) => one.end('SIGTERM')))
  await Promise.all(others.map((one) => one.start()))
  for (const one of [c, d]) await shell(t, one, `polycast join ${b.gossip}`)
  assert.equal(await shell(t, c, 'polycast sub config --last 1 --count 1'), 'newest\n')
  assert.equal(await shell(t, d, 'polycast sub doors --last-per-key --count 2'), 'front\nroof\n')
  await a.start()
  await shell(t, a, `polycast join ${b.gossip}`)
  await until(
    'the publisher has taken the clear',
    async () => (await shell(t, a, 'polycast sub doors --last-per-key --count 1')) === 'front\n',
  )

  // The cluster forgets a publisher in the same way after a day.
  await publish(a, 'doors?report=true&key=shed', 'shed')
  await a.end('SIGKILL')
  await until('a is dead', async () => (await b.members()).some(({ name, status }) => name === 'a' && status === 'dead'))
  await shell(t, b, 'polycast forget a --prune')
  for (const one of others) await until('a is forgotten', async () => (await one.members()).every(({ name }) => name !== 'a'))
  for (const one of others) assert.equal(await shell(t, one, 'polycast sub doors --last-per-key --count 3'), 'front\nroof\nshed\n')
})

test('three agents, of which one has a small disk', async (all) => {
  const cluster = await Cluster.open(all)
  const disk = await smallDisk(all, 8 * MIB)
  if (disk === undefined) return all.skip(NO_DISK)
  const [a, b] = (await cluster.startAll(['a', 'b'])) as [Agent, Agent]
  const c = await cluster.start('c', { join: [a], dataDirectory: path.join(disk, 'data') })
  await cluster.joined(a, b, c)

  await all.test('a report tells of each copy of a retained value that could not be stored, and why', async (t) => {
    const pub = (): ReturnType<Agent['cli']> => a.cli('pub', 'doors', 'closed', '--key', 'cellar', '--report')
    await until('both have a copy', async () => (await publish(a, 'doors?report=true', 'open')).report?.copies?.stored === 2)
    await assert.rejects(writeFile(path.join(disk, 'filler'), Buffer.alloc(8 * MIB)), { code: 'ENOSPC' })
    for (let round = 0; round < 2; round++) {
      const { code, stderr } = await pub()
      assert.equal(code, 3)
      assert.match(stderr, /stored 1 of 2 copies of the retained value\n {2}c: .*(space|room|full)/)
    }
    assert.match(await refusal(t, a, 'seq 3 | polycast pub doors --lines --report --json', 3), /stored 1 of 2 copies/)
    await rm(path.join(disk, 'filler'))
    await until('the copy is stored again', async () => (await pub()).code === 0)
  })

  await all.test('a full disk: its node reads on, refuses to publish with the cause, and publishes again once there is room', async (t) => {
    const [atA, atC] = [await subscribe(t, a, 'from-c'), await subscribe(t, c, 'from-a')]
    await knowsListeners(a, 'from-a', 1)
    await publish(c, 'from-c', 'before')
    await assert.rejects(writeFile(path.join(disk, 'filler'), Buffer.alloc(8 * MIB)), { code: 'ENOSPC' })
    for (let round = 0; round < 2; round++)
      assert.match(await refusal(t, c, 'head -c 100000 /dev/urandom | polycast pub from-c -', 1), /space|room|full/)
    for (let round = 0; round < 50; round++) await publish(a, 'from-a?lines=true', HUNDRED_LINES)
    await accountedUpTo(() => atC.lines, 5000)
    assert.deepEqual(missedIn(atC.lines), [])
    await rm(path.join(disk, 'filler'))
    await until('it publishes again', async () => (await c.cli('pub', 'from-c', 'after')).code === 0)
    await accountedUpTo(() => atA.lines, 2)
    await c.end('SIGKILL')
    await c.start()
    assert.equal(await shell(t, c, 'polycast sub from-c --from 0 --count 2'), 'before\nafter\n')
  })
})

test(variation('old messages go by age and by bytes; the last one stays, and a late subscriber is told what is gone'), async (t) => {
  const cluster = await Cluster.open(t)
  const [a, b] = (await cluster.startAll(['a', 'b'], (name) => ({
    flags: name === 'a' ? ['--live-quota', '24MB'] : ['--topic-keep', '1s'],
  }))) as [Agent, Agent]
  for (const payload of ['old', 'retained']) await publish(b, 'aged', payload).then(() => sleep(200))
  await publish(b, 'job?ttl=1ms', 'done')
  await publish(b, 'doors?key=cellar', 'quiet').then(() => sleep(200))
  await publish(b, 'doors?key=front', 'lively')
  await until('the old parts and the expired topic are gone', async () => (await b.contents()).length === 2)
  assert.ok(!JSON.stringify(await b.api('GET', '/v1/topics')).includes('"job"'))
  assert.equal(await shell(t, a, 'polycast sub doors --last-per-key --count 2'), 'quiet\nlively\n')
  assert.equal(await shell(t, a, 'polycast sub aged --from 0 --count 1'), 'retained\n')
  await publish(a, 'T?lines=true', HUNDRED_LINES.repeat(5))
  const afterFirst = new Date().toISOString()
  for (let round = 1; round < 36; round++) await publish(a, 'T?lines=true', HUNDRED_LINES.repeat(5))
  await until('it keeps to its quota', async () => (await a.contents()).reduce((sum, { haveBytes }) => sum + haveBytes, 0) < 24.1e6)
  const { lines } = await subscribe(t, b, 'T?from=1')
  await accountedUpTo(() => lines, 18_000)
  // b may hear of a's last cut only while it reads, and then tells of a second gap.
  assert.equal(missedIn(lines)[0]?.from, 1)
  assert.deepEqual([...new Set(missedIn(lines).map(({ reason }) => reason))], ['gone'])
  assert.ok(messagesIn(lines).length > 9000)
  assert.equal((await a.cli('sub', 'T', '--since', afterFirst, '--count', '1')).code, 3)
  assert.ok((await b.metric('polycast_live_swarm_bytes_total')) > 0, 'long history comes by swarms')
})

test(variation('a publisher whose clock jumps by a year, forward and back: order, ages and history stay'), async (t) => {
  const cluster = await Cluster.open(t)
  const offset = await cluster.file('offset', Buffer.from('0'))
  const clock = `const now = Date.now; Date.now = () => now() + Number(require('fs').readFileSync(${JSON.stringify(offset)}, 'utf8'))`
  const launcher = ['env', `NODE_OPTIONS=--require=${await cluster.file('clock.cjs', Buffer.from(clock))}`]
  const [a, b] = (await cluster.startAll(['a', 'b'], (name) => (name === 'a' ? { launcher } : {}))) as [Agent, Agent]
  const YEAR_MS = 365 * 86_400_000
  for (const years of [0, 1, -1, 1]) {
    await writeFile(offset, String(years * YEAR_MS))
    await publish(a, 'T?ttl=1h', 'x')
  }
  const { lines } = await subscribe(t, b, 'T?since=10m')
  await accountedUpTo(() => lines, 4)
  assert.deepEqual(
    messagesIn(lines).map(({ at }) => Math.round((at - Date.now()) / YEAR_MS) || 0),
    [0, 1, -1, 1],
  )
})

/** Topics as their users meet them: commands, the HTTP API and the library, with real agents on loopback. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request, type IncomingMessage } from 'node:http'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { chainId } from '#src/agent/credentials/rights/member-limits.js'
import { batchText } from '#src/agent/live/chains/chain-messages.js'
import { connect } from '#src/cli/topics/index.js'
import { tipAfter } from '#src/core/live/batch.js'
import { sampleSound } from '#src/core/live/testing/sample-sound.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { listening, outputOf, refusal, shell, startShell } from '../testing/shell.ts'
import { thiefOf } from '../testing/stolen-certificate.ts'
import {
  accountedUpTo,
  knowsListeners,
  knowsPublishers,
  linesOf,
  messagesIn,
  missedIn,
  publish,
  subscribe,
} from '../testing/topic-lines.ts'
import type { Ready } from '#src/agent/live/topics/topic-schemas.js'
import { variation } from '#src/core/lib/testing/sampling.js'

test('three agents and their topics', async (all) => {
  const cluster = await Cluster.open(all)
  const [a, b, c] = (await cluster.startAll(['a', 'b', 'c'])) as [Agent, Agent, Agent]

  await all.test('a subscriber begins now, with the last ones, at a number, at a time, or behind a position', async (t) => {
    await shell(t, a, `printf 'a\\nb\\nc\\n' | polycast pub T --lines`)
    const first = messagesIn(linesOf(await shell(t, b, 'polycast sub T --from 0 --count 2 --json')))
    assert.deepEqual(
      first.map(({ topic, publisher, seq, payload }) => [topic, publisher, seq, payload]),
      [
        ['T', 'a', 1, 'a'],
        ['T', 'a', 2, 'b'],
      ],
    )
    const starts = {
      '': 'de',
      'last=1': 'cde',
      'last=9': 'abcde',
      'from=2': 'bcde',
      'from=5': 'e',
      'since=1h': 'abcde',
      [`after=${first[0]!.epoch}:2`]: 'cde',
    }
    const subscribers = await Promise.all(Object.keys(starts).map((query) => subscribe(t, b, `T?${query}`)))
    await publish(a, 'T?lines=true', 'd\ne')
    await until('all have the last one', () => subscribers.every(({ lines }) => messagesIn(lines).at(-1)?.seq === 5))
    assert.deepEqual(
      subscribers.map(({ lines }) =>
        messagesIn(lines)
          .map(({ payload }) => payload)
          .join(''),
      ),
      Object.values(starts),
    )
    assert.deepEqual(
      subscribers.flatMap(({ lines }) => missedIn(lines)),
      [],
    )
  })

  await all.test('each key has its newest value over all publishers, until any node clears it', async (t) => {
    await publish(a, 'rooms?key=hall', 'old')
    await publish(a, 'rooms?key=attic', 'only')
    await sleep(5)
    await publish(b, 'rooms?key=hall', 'new')
    await knowsPublishers(c, 'rooms', 2)
    const topics = await connect({ api: `http://${c.http}` })
    await topics.clear('rooms', { key: 'attic' })
    const { lines } = await subscribe(t, c, 'rooms?last-per-key=true')
    await until('the value comes', () => messagesIn(lines).length > 0)
    await topics.clear('rooms')
    const later = await topics.subscribe('rooms', { lastPerKey: true })
    await publish(c, 'rooms?key=hall', 'end')
    for await (const { text } of later) {
      assert.equal(text, 'end')
      break
    }
    await until('the change comes', () => messagesIn(lines).at(-1)?.payload === 'end')
    assert.deepEqual(
      messagesIn(lines).map(({ payload }) => payload),
      ['new', 'end'],
    )
    assert.equal(await shell(t, c, 'polycast sub rooms --last 1 --count 1'), 'end\n')
    assert.match(await refusal(t, c, 'polycast topic clear nothing', 1), /no publisher/)
  })

  await all.test('patterns mean topics that come later, of any publisher, and each message comes once', async (t) => {
    const running = await listening(t, c, `'w/*/c' 'w/x/**' --count 4`)
    await publish(a, 'w/y/d', 'not meant')
    for (const [agent, topic] of [
      [a, 'w/x/c'],
      [b, 'w/x/c'],
      [c, 'w/y/c'],
      [a, 'w/x'],
    ] as const)
      await publish(agent, topic, 'm')
    assert.deepEqual((await outputOf(running)).trim().split('\n').toSorted(), ['w/x a 1 m', 'w/x/c a 1 m', 'w/x/c b 1 m', 'w/y/c c 1 m'])
  })

  await all.test('a report and topic ls name who listens; events and state show nothing of it', async (t) => {
    await subscribe(t, b, 'seen?also=typo')
    await knowsListeners(a, 'typo', 1)
    assert.equal(await shell(t, a, 'polycast pub seen x --report'), '1 message: at 1 of 1 listening node\n')
    const list = await shell(t, a, 'polycast topic ls')
    assert.match(list, /^seen +a +quiet +1 .* 1 +\d+ ms +0 +b$/m)
    assert.match(list, /^nobody publishes typo; waiting for it: b$/m)
    assert.doesNotMatch(await shell(t, b, 'polycast state get a; polycast state get b'), /topic|listens/)
    assert.ok((await b.metric('polycast_topic_delivered_messages_total')) > 0)
  })

  await all.test(variation('payloads of 0 bytes and of 16 MiB arrive as they are, and one byte more is refused'), async (t) => {
    const long = sampleBytes('long', 16 * MIB)
    const { lines } = await subscribe(t, b, 'sizes')
    await shell(t, a, `polycast pub sizes ''; polycast pub sizes - < ${await cluster.file('long', long)}`)
    assert.match(await refusal(t, a, `head -c ${16 * MIB + 1} /dev/zero | polycast pub sizes -`, 2), /16777216 bytes/)
    await assert.rejects(publish(a, 'sizes', Buffer.alloc(16 * MIB + 1)), /message-too-long/)
    await assert.rejects(publish(a, 'sizes?lines=true', Buffer.alloc(16 * MIB + 3, 'x').fill('\n', 1, 2)), /message-too-long/)
    const late = await subscribe(t, c, 'sizes?last=1')
    await until('the late one has it', () => messagesIn(late.lines).length > 0)
    await publish(a, 'sizes', 'after')
    await accountedUpTo(() => lines, 3)
    const [empty, whole, after] = messagesIn(lines)
    assert.deepEqual([empty?.payload, after?.payload], ['', 'after'])
    for (const message of [whole, messagesIn(late.lines)[0]]) assert.ok(long.equals(Buffer.from(message!.payloadBase64!, 'base64')))
  })

  await all.test('odd characters stay text in topics, keys and payloads, and names that are none are refused', async (t) => {
    const odd = `ü ?#%2F&"<b>/$(exit 1)`
    assert.equal((await a.cli('pub', odd, '`exit 1`\n\ndata: x', '--key', '$HOME')).code, 0)
    const ran = await b.cli('sub', odd, '--last', '1', '--count', '1', '--exec', 'echo "$POLYCAST_TOPIC|$POLYCAST_KEY|$POLYCAST_SEQ"; cat')
    assert.equal(ran.stdout, `${odd}|$HOME|1\n\`exit 1\`\n\ndata: x`)
    for (const topic of ['a//b', 'a/*', 'a%0Ab', 'x'.repeat(201)]) await assert.rejects(publish(a, topic, ''), /topic-invalid/)
    assert.match(await refusal(t, a, 'polycast pub .. x', 2), /is not a valid topic/)
    assert.match(await refusal(t, a, `polycast sub ok 'a/**/b'`, 2), /can only be its last level/)
    await assert.rejects(publish(a, 'json', '{"payload":"1"}\n{"x":2}', 'application/x-ndjson'), /line 2 is not a JSON object/)
    await assert.rejects(publish(a, 'json', Uint8Array.of(20, 1), 'application/vnd.polycast.records'), /cut off/)
    assert.equal((await publish(a, 'json', '{"payloadBase64":"/w=="}\r\n\r\n', 'application/x-ndjson')).firstSeq, 1)
  })

  await all.test(
    variation('an argument keeps its bytes, also if they are not UTF-8'),
    { skip: process.platform !== 'linux' },
    async (t) => {
      await shell(t, a, `polycast pub latin $'caf\\xe9'; polycast pub latin $'caf\\xef\\xbf\\xbd'`)
      const [latin, replaced] = messagesIn(linesOf(await shell(t, a, 'polycast sub latin --from 0 --count 2 --json')))
      assert.deepEqual([latin?.payloadBase64, replaced?.payload], [Buffer.from('café', 'latin1').toString('base64'), 'caf\ufffd'])
    },
  )

  await all.test(variation('many short lines with a long key stay within the limit of a request'), async (t) => {
    const file = await cluster.file('short-lines', Buffer.from('x\n'.repeat(300_000)))
    const published = await shell(t, a, `polycast pub keyed --lines --key ${'k'.repeat(255)} --json < ${file}`)
    assert.partialDeepStrictEqual(JSON.parse(published), { count: 300_000 })
    await shell(t, a, 'polycast topic rm keyed')
  })

  await all.test('a directory as standard input is refused', async (t) => {
    for (const flag of ['', '--lines'])
      assert.match(await refusal(t, a, `polycast pub folder ${flag} < ${cluster.directory}`, 2), /Standard input is a directory/)
  })

  await all.test(variation('lines as Windows and editors save them are the same messages'), async (t) => {
    const text = '\ufeffeins\r\n\r\nzwölf'
    for (const bytes of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
      await shell(t, a, `polycast pub saved --lines < ${await cluster.file('saved', bytes)}`)
      await publish(a, 'saved?lines=true', bytes)
    }
    assert.equal(await shell(t, a, 'polycast sub saved --from 0 --count 12'), 'eins\nzwölf\n'.repeat(6))
  })

  await all.test(
    variation('a later line that begins like UTF-16 stays as it is; Ctrl-C ends pub and sub without a complaint'),
    async (t) => {
      const keys = path.join(cluster.directory, 'keys')
      const subscriber = b.startCli('sub', 'typed', '--since', '1h', '--json')
      const script = [
        `mkfifo ${keys}; "$NODE" "$MAIN" pub typed --lines < ${keys} 2>&1 & exec 3> ${keys}`,
        `printf 'a\\n' >&3; polycast sub typed --from 1 --count 1`,
        `printf '\\xff\\xfexy\\nz\\n' >&3; polycast sub typed --from 3 --count 1`,
        'kill -INT $!; wait $! || echo $?',
      ]
      assert.equal(await shell(t, a, script.join('; ')), 'a\nz\n130\n')
      await accountedUpTo(() => linesOf(subscriber.printed()), 3)
      subscriber.kill('SIGINT')
      const { code, stdout, stderr } = await subscriber.result
      assert.deepEqual([code, stderr, linesOf(stdout).length, messagesIn(linesOf(stdout))[1]?.payloadBase64], [130, '', 3, '//54eQ=='])
    },
  )

  await all.test('a subscriber of a quiet topic ends when the reader of its output has gone', async (t) => {
    await publish(a, 'quiet', 'only')
    assert.equal(await shell(t, a, 'polycast sub quiet --last 1 | head -1'), 'only\n')
  })

  await all.test('messages whose time to live is over are named, and not handed out', async (t) => {
    await publish(a, 'brief?ttl=1ms', '1')
    await shell(t, a, 'polycast pub brief 2 --ttl 1ms')
    await sleep(10)
    await publish(a, 'brief?ttl=1h', '3')
    const { lines } = await subscribe(t, b, 'brief?from=0')
    await accountedUpTo(() => lines, 3)
    assert.deepEqual(
      missedIn(lines).map(({ from, to, reason }) => [from, to, reason]),
      [[1, 2, 'expired']],
    )
  })

  await all.test(variation('a slow worker runs no job that has expired while it waited'), async (t) => {
    const running = await listening(
      t,
      b,
      `late --as late --json --exec 'test $(cat) = last || sleep 1.1; echo "{\\"type\\":\\"message\\",\\"seq\\":$POLYCAST_SEQ}"'`,
    )
    await knowsListeners(a, 'late', 1)
    await publish(a, 'late?lines=true&ttl=1s', '1\n2\n3')
    await publish(a, 'late?ttl=1h', 'last')
    await accountedUpTo(() => linesOf(running.printed()), 4)
    // On a busy machine the first job may expire too.
    const { from, to, reason } = missedIn(linesOf(running.printed()))[0] ?? assert.fail('all jobs have run')
    assert.deepEqual([from <= 2, to, reason], [true, 3, 'expired'])
  })

  await all.test(variation('subscribers that stop reading hold nobody up, and each is served by its own choice'), async (t) => {
    const [quick, wait, newest, keys] = await Promise.all(
      ['', 'slow=wait', 'slow=newest', 'slow=keys'].map((query) => subscribe(t, b, `much?${query}`)),
    )
    for (const one of [wait, newest, keys]) one!.response.pause()
    // More than the agent keeps in memory.
    for (let round = 0; round < 48; round++) await publish(a, `much?lines=true&key=k${round % 3}`, `${'x'.repeat(5000)}\n`.repeat(100))
    await accountedUpTo(() => quick!.lines, 4800)
    await sleep(1100)
    for (const one of [wait, newest, keys]) {
      one!.response.resume()
      await accountedUpTo(() => one!.lines, 4800)
    }
    assert.deepEqual([missedIn(quick!.lines), missedIn(wait!.lines)], [[], []])
    assert.deepEqual(
      missedIn(newest!.lines).map(({ to, reason }) => [to, reason]),
      [[4799, 'slow']],
    )
    assert.deepEqual(
      messagesIn(keys!.lines)
        .slice(-3)
        .map(({ key, seq }) => `${key} ${seq}`),
      ['k0 4600', 'k1 4700', 'k2 4800'],
    )
  })

  await all.test(variation('a command that takes a tenth of the rate skips to the newest, and says what it has missed'), async (t) => {
    const exec = `sleep 0.1; echo "{\\"type\\":\\"message\\",\\"seq\\":$POLYCAST_SEQ}"`
    const running = await listening(t, b, `tenth --json --slow newest --exec '${exec}'`)
    for (let round = 0; round < 20; round++) await Promise.all([publish(a, 'tenth?lines=true', 'x\n'.repeat(10)), sleep(100)])
    await accountedUpTo(() => linesOf(running.printed()), 200)
    assert.ok(missedIn(linesOf(running.printed())).length > 0)
  })

  await all.test('a named subscription goes on at the message that was not done with, also if that was its first', async (t) => {
    const idle = await listening(t, b, 'jobs --as worker')
    const standby = await listening(t, b, 'jobs --as worker')
    assert.match((await idle.result).stderr, /has taken over the subscription worker/)
    standby.kill('SIGKILL')
    await publish(a, 'jobs?lines=true', '1\n2\n3\n4')
    assert.match(await refusal(t, b, `polycast sub jobs --as worker --exec 'test $POLYCAST_SEQ != 2'`, 1), /failed for message 2 on jobs/)
    assert.equal(
      (await startShell(t, b, `polycast sub jobs --as worker --exec 'cat; test $POLYCAST_SEQ != 3 || kill -9 $PPID'`).result).stdout,
      '23',
    )
    assert.equal(await shell(t, b, 'polycast sub jobs --as worker --count 1; polycast sub jobs --as worker --count 1'), '3\n4\n')
    assert.equal(await shell(t, b, 'polycast topic forget worker; polycast sub jobs --as worker --from 0 --count 1'), '1\n')
  })

  await all.test('a worker that is stopped ends its job and repeats nothing; one that is replaced cannot acknowledge', async (t) => {
    await publish(b, 'shift?lines=true', '1\n2\n3')
    const stopped = await startShell(t, b, `polycast sub shift --as shift --from 0 --exec 'kill -TERM $PPID; sleep 0.3; cat'`).result
    assert.deepEqual([stopped.code, stopped.stdout], [130, '1'])
    const old = await (await connect({ api: b.http })).subscribe('shift', { as: 'shift' })
    t.after(() => old.close())
    assert.equal((await old.next(1))?.firstSeq, 2)
    assert.equal(await shell(t, b, 'polycast sub shift --as shift --count 1'), '2\n')
    await assert.rejects(old.acknowledge(), /has taken over/)
  })

  await all.test('a worker that was away is told of the jobs that went with their topic', async (t) => {
    await publish(a, 'removed', 'first')
    await shell(t, b, 'polycast sub removed --as away --from 0 --count 1')
    // The report waits for the calls that carry the jobs. One that came after the removal would still bring them to `b`.
    await publish(a, 'removed?lines=true&report=true', '2\n3')
    await shell(t, a, 'polycast topic rm removed')
    await knowsPublishers(b, 'removed', 0)
    const { lines } = await subscribe(t, b, 'removed?as=away')
    await until('it is told', () => missedIn(lines).length > 0)
    assert.deepEqual(
      missedIn(lines).map(({ topic, from, to, reason }) => [topic, from, to, reason]),
      [['removed', 2, 3, 'gone']],
    )
  })

  await all.test('the last messages are the newest over all publishers, at every node', async (t) => {
    for (const [index, agent] of [a, b, a].entries()) await publish(agent, 'mode', `v${index + 1}`).then(() => sleep(5))
    for (const agent of [a, b, c]) {
      await knowsPublishers(agent, 'mode', 2)
      assert.equal(await shell(t, agent, 'polycast sub mode --last 2 --count 2'), 'v2\nv3\n')
    }
  })

  await all.test(variation('a position over 300 topics is short and holds at another node; a lost bookmark is told'), async (t) => {
    // A position names logs that need not exist, so no topics have to be made for it.
    const ended = Array.from({ length: 300 }, (_, index) => `x${String(index + 1).padStart(12, '0')}00000000`)
    const { epoch } = await publish(a, 'wide?lines=true', '1\n2')
    for (const agent of [b, c]) await knowsPublishers(agent, 'wide', 1)
    const after = [`t${Date.now()}`, `${epoch}:1`, ...ended].join(',')
    const events = await fetch(`http://${b.http}/v1/topics/wide?after=${after}`, { headers: { accept: 'text/event-stream' } })
    let text = ''
    for await (const piece of events.body!) if ((text += Buffer.from(piece as Uint8Array).toString()).includes('"payload":"2"')) break
    const ids = [...text.matchAll(/^id: (.*)$/gm)].map(([, id]) => id!)
    assert.ok(ids.every((id) => id.length < 100))
    const { lines } = await subscribe(t, c, `wide?after=${ids[0]}`)
    await until('it resumes', () => messagesIn(lines).length > 0)
    assert.deepEqual([messagesIn(lines)[0]?.seq, missedIn(lines)], [2, []])
    const lost = await subscribe(t, c, `wide?after=t${Date.now()},b${'f'.repeat(24)}.0`)
    await until('it is told', () => missedIn(lost.lines).length > 0)
    assert.deepEqual([(lost.lines[0] as Ready).mayRepeat, missedIn(lost.lines)[0]?.reason], [true, 'reset'])
  })

  await all.test(variation('the library keeps the order of messages that nobody waits for, and its example runs'), async (t) => {
    const [there, here] = await Promise.all([connect({ api: a.http }), connect({ api: c.http })])
    const subscriber = await here.subscribe('lib')
    for (let number = 1; number <= 100_000; number++) void there.publish('lib', String(number), { key: 'k', ttlMs: number < 500 ? 0 : 1e7 })
    let next = 1
    for await (const { seq, text, key } of subscriber) {
      assert.ok(seq === next && text === String(next) && key === 'k')
      if (next++ === 100_000) break
    }
    const example = startShell(t, a, `"$NODE" ${path.join(import.meta.dirname, '../../../examples/messages.mjs')}`)
    await until('the example prints', () => example.printed() === 'greetings/world: hello\n')
  })

  await all.test('a client that offers HTTP/2 by an upgrade is answered as any other', async () => {
    const asked = request(`http://${a.http}/v1/topics/h2c?lines=true`, {
      method: 'POST',
      headers: { connection: 'upgrade', upgrade: 'h2c' },
    })
    const [response] = (await once(asked.end('1\n2'), 'response')) as [IncomingMessage]
    assert.match(String(await response.toArray()), /"count":2/)
  })
})

test('in a secured cluster topics need a token, go by swarms as streams and long events do, and outlive their publisher', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const a = await cluster.start('a', { dataDirectory: await secured.directory('a', 'seed') })
  const b = await cluster.start('b', { dataDirectory: await secured.directory('b'), join: [a] })
  await cluster.joined(a, b)
  await assert.rejects(publish(a, 'T', 'x'), /token-needed/)
  await shell(t, a, 'head -c 200000 /dev/urandom | polycast event long -')
  await until('the payload of the event has come', async () => (await b.contents()).some(({ state }) => state === 'complete'))
  // The second subscriber stays, so that its node keeps the parts.
  const [running] = await Promise.all([listening(t, a, 'T --count 300000 | tail -n 1'), listening(t, a, 'T > /dev/null')])
  await knowsListeners(b, 'T', 1)
  await shell(t, b, 'seq 300000 | polycast pub T --lines')
  assert.equal(await outputOf(running), 'T b 300000 300000\n')
  await until('the swarm has brought some', async () => (await a.metric('polycast_live_swarm_bytes_total')) > 0)

  const sound = await cluster.file('sound.ts', Buffer.from(sampleSound(0, 50)))
  const source = startShell(t, b, `while :; do cat ${sound}; sleep 0.1; done | polycast stream send radio`)
  const before = await a.metric('polycast_live_swarm_bytes_total')
  await until('the stream is live', async () => (await shell(t, a, 'polycast stream ls')).includes('live'))
  const viewer = startShell(t, a, 'polycast stream play radio -o -')
  await until('its swarm has brought some', async () => (await a.metric('polycast_live_swarm_bytes_total')) > before)
  await until('it plays', () => viewer.printed().length > 5000)
  for (const one of [viewer, source]) one.kill('SIGKILL')

  // Of the last two batches, the first one has only its segment as a proof. The late member gets the key from the seed's records.
  await shell(t, b, 'polycast pub T x --report; polycast pub T y --report; polycast pub K real --key k --report')
  await b.end('SIGTERM')
  const late = await cluster.start('late', { dataDirectory: await secured.directory('late'), join: [a] })
  for (const topic of ['K', 'T']) await knowsPublishers(late, topic, 1)
  assert.equal(await shell(t, late, 'polycast sub K --last-per-key --count 1'), 'real\n')
  assert.equal(await shell(t, late, 'polycast sub T --from 300001 --count 1'), 'x\n')

  await late.end('SIGTERM')
  const call = await thiefOf(t, late, a)
  const epoch = `${chainId('ghost', 'topic/K')}00000000`
  const batch = { isStart: true, number: 0, firstSeq: 1, count: 1, time: 0, at: 0, ttlMs: 0, body: Uint8Array.of(2, 120) }
  const head = { kind: 'topic', name: 'K', epoch, bornAt: 0, keepMs: 1e6, tip: tipAfter(batch), parts: [], isLive: false }
  const values = { upTo: 1, generation: 0, lostBelow: 0 }
  const offer = { publisher: 'ghost', head, tip: head.tip, now: 0, batches: [batchText(batch)], values, valueBytes: 0 }
  assert.deepEqual(await call('chain.keep', offer), { isKept: false })
})

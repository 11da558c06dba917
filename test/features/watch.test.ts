/** `polycast send --watch` with real agents. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { TestContext } from 'node:test'
import type { DeliveryEvent } from '#src/agent/deliveries/orders/delivery-info.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import {
  Cluster,
  freePort,
  MIB,
  nextAddress,
  runCli,
  sampleBytes,
  until,
  type Agent,
  type AgentStart,
  type RunningCli,
} from '../testing/cluster.ts'

function write(file: string, text: string | Buffer): void {
  fs.mkdirSync(path.dirname(file), { recursive: true })
  fs.writeFileSync(file, text)
}

/** Undefined while there is no such file. */
function textOf(file: string): string | undefined {
  try {
    return fs.readFileSync(file, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    return undefined
  }
}

function has(agent: Agent, dest: string, text: string): Promise<void> {
  return until(`${agent.name} has "${text}" in ${dest}`, () => textOf(agent.received(dest)) === text)
}

function startWatch(t: TestContext, sender: Agent, source: string, ...flags: string[]): RunningCli {
  const cli = sender.startCli('send', source, '--watch', '--pause', '100ms', ...flags)
  t.after(() => cli.kill('SIGKILL'))
  return cli
}

/** The beginnings and ends of deliveries that a command with `--json` has printed so far. */
function marksOf(cli: RunningCli): string[] {
  const lines = cli.printed().split('\n').slice(0, -1)
  return lines.map((line) => (JSON.parse(line) as DeliveryEvent).event).filter((event) => ['started', 'done', 'error'].includes(event))
}

/** Waits until at least this many deliveries are done, and no further one runs. */
function ended(cli: RunningCli, count: number): Promise<void> {
  return until(`${count} deliveries are done`, () => {
    const marks = marksOf(cli)
    return marks.at(-1) === 'done' && marks.filter((mark) => mark === 'done').length >= count
  })
}

async function interrupt(cli: RunningCli): Promise<string> {
  cli.kill('SIGINT')
  const { code, stderr } = await cli.result
  assert.equal(code, 130, stderr)
  return stderr
}

test('send --watch', { concurrency: true }, async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, member] = (await cluster.startAll(['s', 'n1'])) as [Agent, Agent]
  const at = (name: string): string => path.join(cluster.directory, name)

  await t.test(variation('delivers at once and after each change, with the other flags; Ctrl-C ends it'), async (t) => {
    write(at('site/a'), '0')
    const cli = startWatch(t, sender, at('site'), '--to', 'all', '--no-here', '--dest', 'www/site', '--mkdir', '--mode', '0640', '--json')
    await has(member, 'www/site/a', '0')
    // More deliveries than Node allows listeners without a warning.
    for (let count = 1; count <= 11; count++) {
      write(at('saved'), String(count))
      fs.renameSync(at('saved'), at('site/a'))
      await has(member, 'www/site/a', String(count))
    }
    fs.rmSync(at('site'), { recursive: true })
    await until('it says that the source is missing', () => cli.complained().includes('is missing'))
    write(at('built/sub/b'), 'new')
    fs.renameSync(at('built'), at('site'))
    await has(member, 'www/site/sub/b', 'new')
    await ended(cli, 13)
    assert.deepEqual(fs.readdirSync(member.received('www/site')), ['sub'])
    assert.equal(fs.statSync(member.received('www/site/sub/b')).mode & 0o777, 0o640)
    assert.doesNotMatch(await interrupt(cli), /cancelling|Warning/)
  })

  await t.test(
    variation('a change during a delivery gets the next one, never a second at the same time; Ctrl-C cancels the one that runs'),
    async (t) => {
      write(at('slow/big'), sampleBytes('big', MIB))
      const cli = startWatch(t, sender, at('slow'), '--to', 'all', '--json')
      await ended(cli, 1)
      member.signal('SIGSTOP')
      write(at('slow/a'), 'one')
      await until('the second delivery has begun', () => marksOf(cli).length >= 3).finally(() => {
        write(at('slow/b'), 'two')
        setTimeout(() => member.signal('SIGCONT'), 500)
      })
      await has(member, 'slow/b', 'two')
      assert.match(marksOf(cli).join(' '), /^(started (done|error) ?)+(started)?$/)
      await interrupt(cli)

      write(at('endless'), sampleBytes('endless', 8 * MIB))
      const running = startWatch(t, sender, at('endless'), '--to', 'all', '--rate', '1mbit', '--json')
      await until('the delivery has begun', () => marksOf(running).length > 0)
      const [, id = ''] = /cancelling the delivery (\S+);/.exec(await interrupt(running)) ?? []
      assert.equal((await sender.ended(id)).state, 'cancelled')
    },
  )

  // These two mostly wait, so they run beside the next ones.
  const retrying = t.test('a failed delivery is said and tried again with growing pauses', async (t) => {
    write(at('app.conf'), 'one')
    const cli = startWatch(t, sender, at('app.conf'), '--to', 'all', '--no-here', '--dest', 'etc/app.conf')
    await until('it has failed twice', () => /trying again in 1\.0 s[^]*trying again in 2\.0 s/.test(cli.complained()))
    assert.match(cli.printed(), /n1: failed {2}dest-missing-directory/)
    fs.mkdirSync(member.received('etc'))
    await has(member, 'etc/app.conf', 'one')
    await interrupt(cli)
  })

  const restless = t.test('a source that is never still is delivered', async (t) => {
    write(at('busy/a'), 'one')
    const cli = startWatch(t, sender, at('busy'), '--to', 'all')
    await has(member, 'busy/a', 'one')
    const writer = setInterval(() => {
      write(at('saved'), String(performance.now()))
      fs.renameSync(at('saved'), at('busy/status'))
    }, 10)
    t.after(() => clearInterval(writer))
    write(at('busy/a'), 'two')
    await has(member, 'busy/a', 'two')
    await interrupt(cli)
  })

  await t.test('--here onto the watched directory leaves it alone; into it is refused; elsewhere it is delivered', async (t) => {
    const own = sender.received('own')
    write(path.join(own, 'a'), 'one')
    const { ino } = fs.statSync(own)
    const cli = startWatch(t, sender, own, '--to', 'all', '--here', '--replace', '--json')
    await ended(cli, 1)
    write(path.join(own, 'a'), 'two')
    await has(member, 'own/a', 'two')
    assert.match(await interrupt(cli), /only the other members get deliveries/)
    assert.doesNotMatch(cli.printed(), /"member":"s"/)
    assert.equal(fs.statSync(own).ino, ino)

    for (const flags of [
      ['--to', 'all', '--here', '--dest', 'own/copy'],
      ['--to', 'name=s'],
    ]) {
      const { code, stderr } = await sender.cli('send', own, '--watch', ...flags)
      assert.equal(code, 2, stderr)
      assert.match(stderr, /would take for the next change/)
    }
    const beside = startWatch(t, sender, own, '--to', 'all', '--here', '--dest', 'own2')
    await has(sender, 'own2/a', 'two')
    await interrupt(beside)
  })

  await t.test('a file that is open for writing stays as it was, an excluded one stays here, and emptying needs a flag', async (t) => {
    for (const name of ['a', 'big', 'secret']) write(at(`drop/${name}`), 'one')
    write(at('drop/.polycastignore'), 'secret\n')
    const cli = startWatch(t, sender, at('drop'), '--to', 'all', '--delete', '--allow-empty')
    await has(member, 'drop/big', 'one')
    const writer = fs.openSync(at('drop/big'), 'w')
    fs.writeSync(writer, 'tw')
    for (const text of ['two', 'six']) {
      write(at('drop/a'), text)
      await has(member, 'drop/a', text)
    }
    assert.equal(fs.readFileSync(member.received('drop/big'), 'utf8'), 'one')
    fs.writeSync(writer, 'o')
    fs.closeSync(writer)
    await has(member, 'drop/big', 'two')
    assert.ok(!fs.existsSync(member.received('drop/secret')))
    fs.rmSync(at('drop/.polycastignore'))
    await has(member, 'drop/secret', 'one')
    for (const name of ['a', 'big', 'secret']) fs.rmSync(at(`drop/${name}`))
    await until('the member has no files', () => fs.readdirSync(member.received('drop')).length === 0)
    assert.match(await interrupt(cli), /big is open for writing/)
  })

  await t.test(variation('usage errors end it, and so do a source and an agent that were never there'), async () => {
    const file = await cluster.file('plain', Buffer.from('one'))
    const cases: [args: string[], code: number, message: RegExp][] = [
      [[`http://${sender.http}/x`, '--watch'], 2, /a URL or a content id cannot be watched/],
      [['0123456789abcdef', '--watch'], 2, /a URL or a content id cannot be watched/],
      [[file, '--watch', '--detach'], 2, /cannot be combined with --detach/],
      [[file, '--watch', '--id', 'x'], 2, /cannot be combined with --id/],
      [[file, '--watch', '--pause', 'soon'], 2, /--pause soon/],
      [[file, '--pause', '1s'], 2, /--pause needs --watch/],
      [[file, '--watch', '--to', '=='], 2, /selector/],
      [[file, '--watch', '--delete'], 2, /is for directories/],
      [[at('nothing'), '--watch'], 1, /There is no file or directory/],
      [[file, '--watch', '--api', `${nextAddress()}:${await freePort()}`], 4, /No agent answers/],
    ]
    for (const [args, code, message] of cases) {
      const usual = Object.entries({ '--to': 'all', '--api': sender.http }).filter(([flag]) => !args.includes(flag))
      const result = await runCli('send', ...usual.flat(), ...args)
      assert.equal(result.code, code, result.stderr)
      assert.match(result.stderr, message)
    }
  })

  await Promise.all([retrying, restless])
  await t.test(variation('a change while the agent is away is delivered when it is back'), async (t) => {
    write(at('notes'), 'one')
    const cli = startWatch(t, sender, at('notes'), '--to', 'all', '--json')
    await ended(cli, 1)
    await sender.end('SIGKILL')
    write(at('notes'), 'two')
    await until('it says that the agent is away', () => cli.printed().includes('api-unreachable'))
    await sender.start()
    await has(member, 'notes', 'two')
    await interrupt(cli)
  })
})

test(variation('send --watch leaves no member behind, and runs each hook once for each version'), async (t) => {
  const cluster = await Cluster.open(t)
  const at = (name: string): string => path.join(cluster.directory, name)
  // The hook fails once where its file is there.
  const options = (name: string): AgentStart => ({
    flags: ['--tag', 'role=web', '--hook', `note=! rm ${at(`${name}.fails`)} && cat "$POLYCAST_PATH/a" >> ${at(`${name}.ran`)}`],
  })
  const [sender, steady, shaky] = (await cluster.startAll(['s', 'n1', 'n2'], options)) as [Agent, Agent, Agent]
  const ran = async ({ name }: Agent, versions: string): Promise<void> => {
    const runs = (): string => textOf(at(`${name}.ran`)) ?? ''
    await until(`${name} has run ${versions}`, () => runs().length >= versions.length)
    assert.equal(runs(), versions, `${name} has run ${runs()} instead of ${versions}`)
  }
  const save = (version: string): void => {
    write(at('saved'), version)
    fs.renameSync(at('saved'), at('site/a'))
  }

  write(at('site/a'), '1')
  write(at('n2.fails'), '')
  const cli = startWatch(t, sender, at('site'), '--to', 'role=web', '--then', 'note', '--timeout', '1h')
  await Promise.all([ran(steady, '1'), ran(shaky, '1')])
  await until('the second try is shown', () => cli.printed().includes('n2: done'))

  save('1')
  const late = await cluster.start('n3', { join: [sender], ...options('n3') })
  await ran(late, '1')

  await shaky.end('SIGKILL')
  for (const versions of ['12', '123']) {
    save(versions.slice(-1))
    await Promise.all([ran(steady, versions), ran(late, versions)])
  }
  // An agent that stops while a hook runs would run it again at its next start.
  await until('the third hook of n3 has ended', () => late.logged('received a delivery').length >= 3)
  await late.end('SIGTERM')
  save('4')
  await ran(steady, '1234')
  await until('it says that n3 is away', () => /away, .*n3/.test(cli.complained()))
  await Promise.all([shaky.start(), late.start()])
  await Promise.all([ran(shaky, '14'), ran(late, '1234'), ran(steady, '1234')])
  await interrupt(cli)
})

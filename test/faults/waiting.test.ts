/** Commands that wait for an order while their agent is restarted, in order or not. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, eventsOf, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

/** At this rate a transfer lasts for as long as a test needs. */
const SLOW = '256KiB'
/** The rate of the rest of a transfer. */
const BRISK = '2MiB'

/** How often commands have asked an agent for the other agents of their deliveries. Each does so when it begins to follow one. */
async function followers(agent: Agent): Promise<number> {
  const counts = (await agent.metrics()).matchAll(/^\w+_(?:total|count)\{.*route="\/v1\/deliveries\/\{id\}\/apis".* (\d+)$/gm)
  return Math.max(0, ...Array.from(counts, ([, count]) => Number(count)))
}

test('a sender and a receiver', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, receiver] = (await cluster.startAll(['s', 'n1'], () => ({ flags: ['--upload-rate', SLOW] }))) as [Agent, Agent]
  const limit = (upload: string): Promise<unknown> => sender.api('PUT', '/v1/rates', { upload })
  const arrives = (file: string): Promise<void> =>
    until('some of it has arrived', async () => {
      const { id } = (await sender.contents()).find(({ name }) => name === path.basename(file)) ?? {}
      return (await receiver.contents()).some((content) => content.id === id && content.haveBytes > 0)
    })
  const part = async (what: string, run: () => Promise<void>): Promise<void> => {
    for (const agent of [sender, receiver]) if (!agent.isRunning) await agent.start()
    await cluster.joined(sender, receiver)
    await limit(SLOW)
    await t.test(what, run)
  }

  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    await part(`a send goes on waiting when its agent ends by ${signal} and comes back`, async () => {
      const bytes = sampleBytes(`waiting ${signal}`, 5 * MIB)
      const file = await cluster.file(signal, bytes)
      const order = ['send', file, '--to', 'all', '--no-here', '--dest', 'app.bin', '--id', signal]
      const before = await followers(sender)
      const waiting = [sender.startCli(...order, '--json'), sender.startCli(...order)]
      await arrives(file)
      await until('both commands follow it', async () => (await followers(sender)) >= before + 2)
      await sender.end(signal)
      await sender.start()
      await limit(BRISK)
      const [json, plain] = await Promise.all(waiting.map(({ result }) => result))
      assert.deepEqual([json!.code, plain!.code], [0, 0], `${json!.stderr}${plain!.stderr}`)
      assert.match(
        plain!.stderr,
        /^polycast: the agent has stopped; waiting until it is back\. The delivery then resumes\.\n(polycast: following the delivery at \S+\n)?$/,
      )
      assert.match(plain!.stdout, new RegExp(`^n1: done .*\n1 of 1 member has ${signal}:`))
      const events = eventsOf(json!).map(({ event }) => event)
      assert.deepEqual(
        events.filter((event) => event !== 'progress'),
        ['started', 'receipt', 'done'],
      )
      assert.equal(await hashOf(receiver.received('app.bin')), sha256(bytes))
    })
  }

  for (const isAlone of [true, false]) {
    await part(`Ctrl-C while the agent is away cancels the delivery ${isAlone ? 'when it is back' : 'at another one'}`, async () => {
      const id = isAlone ? 'mistake' : 'other-mistake'
      const file = await cluster.file(id, sampleBytes(id, 10 * MIB))
      const before = await followers(sender)
      const sending = sender.startCli('send', file, '--to', 'all', '--no-here', '--dest', 'app.bin', '--id', id)
      await arrives(file)
      await until('the command knows other agents', async () => (await followers(sender)) > before)
      if (isAlone) await receiver.end('SIGKILL')
      await sender.end('SIGKILL')
      await until('the command has noticed', () =>
        sending.complained().includes(isAlone ? 'waiting until it is back' : 'following the delivery'),
      )
      sending.kill('SIGINT')
      await until('it says so', () => sending.complained().includes('cancelling'))
      if (!isAlone) await sending.result
      await sender.start()
      assert.equal((await sending.result).code, 130)
      await until('it is cancelled', async () => (await sender.delivery(id)).state === 'cancelled')
    })
  }

  await part('a command that is told to end does so within seconds, also where all agents stay away', async () => {
    const file = await cluster.file('left', sampleBytes('left', 10 * MIB))
    const sending = sender.startCli('send', file, '--to', 'all', '--no-here', '--dest', 'app.bin', '--id', 'left')
    await arrives(file)
    await receiver.end('SIGKILL')
    await sender.end('SIGKILL')
    await until('the command has noticed', () => sending.complained().includes('waiting until it is back'))
    sending.kill('SIGTERM')
    const { code, stderr } = await sending.result
    assert.equal(code, 4)
    assert.match(stderr, /The delivery is not cancelled, and resumes when it is back: polycast deliveries cancel left/)
    await sender.start()
    await sender.api('DELETE', '/v1/deliveries/left')
  })

  await part('a get goes on when its agent is restarted', async () => {
    const bytes = sampleBytes('got', 5 * MIB)
    const file = await cluster.file('got', bytes)
    const { contentId } = await sender.send(file, { selector: 'name=s', dest: 'app.bin' })
    const output = `${cluster.directory}/got.bin`
    const getting = receiver.startCli('get', contentId!, '-o', output)
    await arrives(file)
    await receiver.end('SIGTERM')
    await receiver.start()
    await limit(BRISK)
    const { code, stderr } = await getting.result
    assert.equal(code, 0, stderr)
    assert.equal(await hashOf(output), sha256(bytes))
  })

  await part('following a delivery ends at Ctrl-C, and the delivery goes on', async () => {
    const { id } = await sender.begin(await cluster.file('followed', sampleBytes('followed', 10 * MIB)), {
      selector: 'all',
      dest: 'app.bin',
    })
    const following = sender.startCli('delivery', 'follow', id, '--json')
    await until('it follows', () => following.printed().includes('started'))
    following.kill('SIGINT')
    assert.equal((await following.result).code, 130)
    assert.equal((await sender.delivery(id)).state, 'running')
    await sender.api('DELETE', `/v1/deliveries/${id}`)
  })

  await part('an order that comes while the agent starts reaches the members of before', async () => {
    const file = await cluster.file('app.bin', sampleBytes('early', 1000))
    await sender.end('SIGTERM')
    const starting = sender.start()
    await until('its API answers', () =>
      fetch(`http://${sender.http}/healthz`).then(
        () => true,
        () => false,
      ),
    )
    const sent = await sender.send(file, { selector: 'all', dest: 'early.bin' })
    assert.equal(sent.state, 'done', JSON.stringify(sent))
    assert.deepEqual(
      sent.members.map(({ name }) => name),
      [receiver.name],
    )
    await starting
  })
})

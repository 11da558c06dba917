/** Agents whose thread for transfers rests: what leaves it asleep, and an end of the process while it starts or ends. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { Cluster, hashOf, KIB, PATIENCE_MS, receiptOf, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

const FLAGS = ['--rest-after', '300ms', '--log-level', 'debug']
const THREAD = 'the thread for transfers'

for (const kind of ['plain', 'secured'] as const) {
  test(`${kind}: a member's thread sleeps until a delivery, and signals at its start and end lose nothing`, async (t) => {
    const cluster = await Cluster.open(t)
    const secured = kind === 'secured' ? new SecuredCluster(cluster) : undefined
    const directoryOf = async (name: string, role: 'seed' | 'node') => secured && { dataDirectory: await secured.directory(name, role) }
    const seed = await cluster.start('s', { flags: [...FLAGS, '--seed'], ...(await directoryOf('s', 'seed')) })
    const member = await cluster.start('m', { flags: FLAGS, join: [seed], ...(await directoryOf('m', 'node')) })
    await cluster.joined(seed, member)
    // A member of a secured cluster needs the thread once, to tell a seed its signing key.
    if (secured) await until('the thread rests after that call', () => lastStep(member) === 'rests')
    await Promise.all([member.metrics(), member.contents(), member.api('GET', '/health')])
    assert.equal(member.logged(THREAD).length, secured ? ['starts', 'ends', 'rests'].length : 0)

    const deliver = async (name: string): Promise<void> => {
      const bytes = sampleBytes(name, 300 * KIB)
      const delivery = await seed.send(await cluster.file(name, bytes), { selector: 'all', dest: name })
      assert.equal(receiptOf(delivery, 'm').status, 'done', JSON.stringify(delivery))
      assert.equal(await hashOf(member.received(name)), sha256(bytes))
    }
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      await deliver(`before the end by ${signal}`)
      await restartWhen(member, signal, () => lastStep(member) !== 'starts')
      await cluster.joined(seed, member)
      await until('the thread rests', () => lastStep(member) === 'rests')
      const name = `during the start with ${signal}`
      const steps = member.logged(THREAD).length
      const restarted = restartWhen(member, signal, () => member.logged(THREAD).length > steps)
      await seed.begin(await cluster.file(`${name}.first`, sampleBytes(name, 300 * KIB)), { selector: 'all', dest: name })
      await restarted
      // A member that has left is not waited for, so the delivery is repeated.
      await cluster.joined(seed, member)
      await deliver(name)
    }
    assert.deepEqual(
      (await member.contents()).map(({ state }) => state),
      Array<string>(4).fill('complete'),
    )
    assert.deepEqual(
      member.log.filter(({ logCode }) => /^(store|shutdown|agent)-/.test(String(logCode))),
      [],
    )
  })
}

/** The last step of an agent's thread: `starts`, `ends` or `rests`. */
function lastStep(agent: Agent): string | undefined {
  return agent.logged(THREAD).at(-1)?.msg.split(' ').at(-1)
}

/** Ends an agent as soon as the condition holds, and starts it again. It polls more often than `until`, because a step is short. */
async function restartWhen(agent: Agent, signal: NodeJS.Signals, condition: () => boolean): Promise<void> {
  const end = performance.now() + PATIENCE_MS
  while (!condition()) {
    assert.ok(performance.now() < end, `it never happened: ${String(condition)}`)
    await delay(1)
  }
  await agent.end(signal)
  await agent.start()
}

/** A restarted agent knows which members are missing. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { Cluster, until, type Agent } from '../testing/cluster.ts'
import { problemsIn } from '../testing/doctor-problems.ts'

const WEB = ['--tag', 'role=web']

/** How an agent sees the others: `name status`. */
async function seen(agent: Agent): Promise<string[]> {
  const members = (await agent.members()).filter(({ name }) => name !== agent.name)
  return members.map(({ name, status }) => `${name} ${status}`).toSorted()
}

test('machines that went down before a restart, or during it, are named by members, doctor and send', async (t) => {
  const cluster = await Cluster.open(t)
  const n1 = await cluster.start('n1')
  const others: Agent[] = []
  for (const name of ['n2', 'n3', 'n4', 'n5', 'n6']) others.push(await cluster.start(name, { join: [n1], flags: WEB }))
  const [n2, n3, n4, n5, n6] = others as [Agent, Agent, Agent, Agent, Agent]
  await cluster.joined(n1, ...others)
  await n3.end('SIGKILL')
  await until('n3 is missed', async () => (await seen(n1)).includes('n3 dead'))
  await n1.end('SIGKILL')
  await n4.end('SIGKILL')
  await n5.end('SIGKILL')
  for (const survivor of [n2, n6]) {
    await until(`${survivor.name} misses n4 and n5`, async () => {
      const all = await seen(survivor)
      return ['n1 dead', 'n4 dead', 'n5 dead'].every((one) => all.includes(one))
    })
  }
  assert.equal((await n2.cli('forget', 'n5', '--prune')).code, 0)
  // n1 may join either survivor, and takes its list of failed members.
  await until('n6 has forgotten n5', async () => !(await seen(n6)).some((one) => one.startsWith('n5 ')))
  await n1.start()
  const file = await cluster.file('release', randomBytes(1000))
  // The order comes at once: it waits until the members are known.
  const sent = await n1.cli('send', file, '--to', 'role=web', '--dest', 'release')
  assert.equal(sent.code, 3, sent.stderr)
  assert.match(sent.stdout, /^n2: done/m)
  for (const name of ['n3', 'n4']) assert.match(sent.stdout, new RegExp(`^${name}: unreachable`, 'm'))
  assert.doesNotMatch(sent.stdout, /^n5/m)
  assert.deepEqual(await seen(n1), ['n2 alive', 'n3 dead', 'n4 dead', 'n6 alive'])
  const examined = await n1.cli('doctor', '--json')
  const gone = Object.entries(problemsIn(examined)).filter(([, codes]) => codes.length > 0)
  assert.deepEqual([examined.code, gone.map(([name]) => name).toSorted()], [3, ['n3', 'n4']], examined.stdout)
  await n4.start()
  await until('n4 is back', async () => (await seen(n1)).includes('n4 alive'))
})

test('after a power failure the first machine that is back lists the others as missing', async (t) => {
  const cluster = await Cluster.open(t)
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { join: [n1], flags: WEB })
  await cluster.joined(n1, n2)
  await Promise.all([n1.end('SIGKILL'), n2.end('SIGKILL')])
  for (let starts = 0; starts < 2; starts++) {
    await n1.start()
    await until('n2 is missing', async () => (await seen(n1)).includes('n2 dead'))
    await n1.end('SIGKILL')
  }
  await Promise.all([n1.start(), n2.start()])
  await cluster.joined(n1, n2)
})

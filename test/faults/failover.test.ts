/** No node is needed: real agents, of which the one that drives a delivery is killed, stopped or restarted. */
import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import type { DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import { strideOf, variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, eventsOf, hashOf, KIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

const SEEDS = ['s1', 's2', 's3']

function flagsOf(name: string): { flags: string[] } {
  return { flags: ['--gossip-profile', 'local', ...(SEEDS.includes(name) ? ['--seed'] : ['--tag', 'role=web'])] }
}

async function listAt(agent: Agent): Promise<DeliveryList['deliveries']> {
  return (await agent.api<DeliveryList>('GET', '/v1/deliveries?scope=cluster')).deliveries
}

test('three seeds and two members', async (t) => {
  const cluster = await Cluster.open(t)
  const agents = await cluster.startAll([...SEEDS, 'n1', 'n2'], flagsOf)
  const [s1, s2, s3, n1, n2] = agents as [Agent, Agent, Agent, Agent, Agent]

  await t.test(variation('all seeds are restarted in turn during a series of deliveries'), async () => {
    let isRestarting = true
    const ids: string[] = []
    const series = (async () => {
      while (isRestarting || ids.length === 0) {
        const file = await cluster.file(`series-${ids.length}`, sampleBytes(`${ids.length}`, KIB))
        const { id, state } = await n1.send(file, { selector: 'name=n2', dest: 'series' })
        assert.equal(state, 'done')
        ids.push(id)
        await new Promise((resolve) => setTimeout(resolve, 100))
      }
    })()
    for (const seed of [s1, s2, s3]) {
      await seed.end(seed === s2 ? 'SIGKILL' : 'SIGTERM')
      await seed.start()
      await cluster.joined(...agents)
    }
    isRestarting = false
    await series
    await until('every node lists the series', async () => {
      const lists = await Promise.all(agents.map(listAt))
      return lists.every((list) => ids.slice(-500).every((id) => list.some((one) => one.id === id && one.state === 'done')))
    })
  })

  await t.test('the ordering node is killed and its disk deleted: the command ends well, and every node shows all receipts', async () => {
    const bytes = sampleBytes('lost', 512 * KIB)
    const file = await cluster.file('lost', bytes)
    // It gets nothing until the origin is gone.
    n2.signal('SIGSTOP')
    const command = s1.startCli('send', file, '--to', 'role=web', '--id', 'lost', '--timeout', '5m', '--json')
    await until('n1 has it', () => command.printed().includes('"event":"receipt"'))
    await until('the command knows other agents', async () => (await s1.metrics()).includes('route="/v1/deliveries/{id}/apis"'))
    await s1.end('SIGKILL')
    await rm(s1.dataDirectory, { recursive: true })
    await rm(file)
    n2.signal('SIGCONT')
    const result = await command.result
    assert.equal(result.code, 0, result.stderr + result.stdout)
    assert.equal(eventsOf(result).filter(({ event }) => event === 'receipt').length, 2)
    assert.equal(await hashOf(n2.received('lost')), sha256(bytes))
    const [first, ...others] = await Promise.all([s2, s3, n1, n2].map((agent) => agent.delivery('lost')))
    assert.deepEqual([first?.state, first?.origin], ['done', 's1'])
    for (const other of others) assert.deepEqual(other, first)
    const [named, alias] = await Promise.all([n1.cli('deliveries', 'ls'), s2.cli('delivery', 'ls')])
    assert.match(named.stdout, /^lost +done +2\/2 .* s1$/m)
    assert.equal(alias.stdout.split('\nBeing')[0], named.stdout.split('\nBeing')[0])
  })
})

/** Ends its agent just before a write to the catalog or the records. SIGWINCH arms it with the number in the file beside it. */
const KILLER = `
const fs = require('node:fs')
if (require('node:worker_threads').isMainThread) {
  let left = 0
  process.on('SIGWINCH', () => {
    left = Number(fs.readFileSync(__dirname + '/writes', 'utf8'))
    console.error('armed with ' + left)
  })
  fs.promises.open(__filename).then((file) => {
    const handles = Object.getPrototypeOf(file)
    const { appendFile } = handles
    handles.appendFile = function (bytes, ...rest) {
      if (/(catalog|records)$/.test(fs.readlinkSync('/proc/self/fd/' + this.fd)) && --left === 0) {
        fs.writeSync(this.fd, bytes.subarray(0, bytes.length >> 1))
        process.kill(process.pid, 'SIGKILL')
      }
      return appendFile.call(this, bytes, ...rest)
    }
    return file.close()
  })
}
`

test(variation('kill -9 in the middle of each write of a release, at its origin and at a receiver that keeps its records'), async (t) => {
  const cluster = await Cluster.open(t)
  const killer = await cluster.file('killer.cjs', Buffer.from(KILLER))
  const agents = await cluster.startAll(['s1', 's2'], () => ({
    flags: ['--seed', '--gossip-profile', 'wan'],
    launcher: ['env', `NODE_OPTIONS=--require "${killer}"`],
  }))
  const [origin, receiver] = agents as [Agent, Agent]
  const arm = async (agent: Agent, writes: number): Promise<void> => {
    const before = agent.logged('armed with').length
    await writeFile(path.join(cluster.directory, 'writes'), String(writes))
    agent.signal('SIGWINCH')
    await until('it is armed', () => !agent.isRunning || agent.logged('armed with').length > before)
  }
  for (const victim of agents) {
    let lastKilledIn = 0
    for (let writes = 1, wasKilled = true; wasKilled; writes += strideOf(3)) {
      const id = `${victim.name}-${writes}`
      const order = {
        source: await cluster.file(`${id}/app`, Buffer.from(id)),
        selector: 'name=s2',
        dest: 'srv',
        release: true,
        batch: '1',
        id,
      }
      await arm(victim, writes)
      wasKilled = false
      let isOrdered = false
      await until(`${id} is done`, async () => {
        if (!victim.isRunning) {
          await victim.end('SIGKILL')
          await victim.start()
          wasKilled = true
          lastKilledIn = writes
        }
        try {
          // An order that was answered is never given again: it must not be lost.
          isOrdered ||= 'id' in (await origin.api<object>('POST', '/v1/deliveries?reply=start', order))
          const shown = await Promise.all(agents.map((agent) => agent.delivery(id)))
          if (!isOrdered || shown.some(({ state }) => state !== 'done')) return false
          await arm(victim, 0)
          return victim.isRunning
        } catch {
          return false // An agent has just been killed.
        }
      })
      assert.equal(await hashOf(receiver.received('srv/current/app')), sha256(Buffer.from(id)))
    }
    t.diagnostic(`${victim.name}: killed up to write ${lastKilledIn}`)
    assert.ok(lastKilledIn >= 4, `${victim.name} was killed only up to write ${lastKilledIn}`)
  }
})

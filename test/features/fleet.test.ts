/** A fleet that nobody visits, on loopback: windows, pauses, a site's rate, the inventory, and what a seed tells of clocks and clones. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { InventoryMachine } from '#src/agent/cluster/inventory/inventory.js'
import type { DestinationInfo } from '#src/agent/deliveries/orders/destinations/destination-info.js'
import type { BoardUpdate } from '#src/agent/operations/board/board-data.js'
import { Cluster, KIB, MIB, nextAddress, receiptOf, runCli, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import type { Rates } from '#src/agent/api/http/schemas/schemas.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'

async function run(agent: Agent, exitCode: number, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, exitCode, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout + stderr
}

async function answerOf({ http, dataDirectory }: Agent, route: string): Promise<Response> {
  const token = readFileSync(path.join(dataDirectory, 'api-token'), 'utf8').trim()
  return fetch(`http://${http}${route}`, { headers: { authorization: `Bearer ${token}` } })
}

async function ask<T>(agent: Agent, route: string): Promise<T> {
  return (await (await answerOf(agent, route)).json()) as T
}

/** A window of three hours that opens so many hours from now, in UTC. */
function windowIn(hours: number): string {
  return [hours, hours + 3].map((ahead) => new Date(Date.now() + ahead * 3_600_000).toISOString().slice(11, 16)).join('-')
}

test('a fleet of shops', async (all) => {
  const cluster = await Cluster.open(all)
  const [address, dataOf] = [nextAddress(), (name: string) => path.join(cluster.directory, `data-${name}`)]
  await runCli('init', '--data', dataOf('hq'), '--name', 'hq', '--address', address)
  const hq = await cluster.start('hq', { address, flags: ['--reconnect-timeout', '3s', '--tombstone-timeout', '3s'] })
  const [token = ''] = /pc1\.\S+/.exec(await run(hq, 0, 'token', 'create', '--limited', '--tag', 'role=till')) ?? []
  const join = async (name: string, zone: string): Promise<Agent> => {
    const { code, stderr } = await runCli('join', hq.swarm, '--token', token, '--data', dataOf(name), '--name', name)
    assert.equal(code, 0, stderr)
    return cluster.start(name, { launcher: ['env', `TZ=${zone}`], flags: ['--outbound-site', 'shop'] })
  }
  // The clock of east is six hours ahead of that of west.
  const [east, west] = await Promise.all([join('east', 'Etc/GMT-6'), join('west', 'UTC')])
  await cluster.joined(hq, east, west)
  const release = async (id: string, ...flags: string[]): Promise<string[]> => [
    ...['send', await cluster.file(id, sampleBytes(id, KIB)), '--to', 'role=till', '--dest', 'app', '--release', '--id', id],
    ...flags,
  ]
  const inventory = async (): Promise<InventoryMachine[]> => (await ask<{ machines: InventoryMachine[] }>(hq, '/v1/inventory')).machines
  const deliveryOf = (id: string): Promise<DeliveryInfo> => ask(hq, `/v1/deliveries/${id}`)
  const metrics = async (): Promise<string> => (await answerOf(hq, '/metrics')).text()
  const begin = async (id: string, bytes: number, { name }: Agent): Promise<{ id: string }> => {
    await run(hq, 0, 'send', await cluster.file(id, sampleBytes(id, bytes)), '--to', name, '--id', id, '--detach')
    return { id }
  }
  const stateOf = async (id: string, name: string) => (await deliveryOf(id)).members.find((member) => member.name === name)!

  await all.test('a member switches in its own window and says when that opens; an undo does not wait', async () => {
    await run(hq, 0, ...(await release('v1')))
    await run(hq, 0, ...(await release('v2', '--window', windowIn(5), '--batch', '1', '--detach')))
    await until('east has switched', async () => (await stateOf('v2', 'east')).receipt?.status === 'done')
    await until('west is ready', async () => (await stateOf('v2', 'west')).windowAt !== undefined)
    const { state, haveBytes, windowAt } = await stateOf('v2', 'west')
    assert.deepEqual([state, haveBytes, Math.round((windowAt! - Date.now()) / 3_600_000)], ['ready', KIB, 5])
    assert.match(await run(hq, 0, 'deliveries', 'show', 'v2'), /^west: ready {2}waits for its window until /m)
    assert.match(await run(hq, 0, 'undo', 'v2'), /^east: done {2}switched back[^]*rolled back on 2 of 2 members/m)
    assert.match(await run(hq, 2, ...(await release('v0', '--window', '2-5'))), /HH:MM-HH:MM/)
  })

  await all.test('a pause interrupts a delivery, lets an urgent one pass, and loses no bytes', async () => {
    await run(west, 0, 'rate', '--download', '64KiB')
    const { id } = await begin('large', 4 * MIB, west)
    await until('some bytes have come', async () => (await stateOf(id, 'west')).haveBytes > 0)
    assert.match(await run(west, 0, 'rate', '--download', '00:00,64KiB 00:00,pause'), /deliveries are paused now/)
    await until('the sender knows why', async () => /the end of the pause/.test((await deliveryOf(id)).notice ?? ''))
    await run(hq, 0, 'send', await cluster.file('urgent', sampleBytes('urgent', KIB)), '--to', 'west', '--priority', 'high')
    assert.equal(existsSync(west.received('large')), false)
    await run(west, 0, 'rate', '--download', '0')
    await run(hq, 0, 'deliveries', 'follow', id)
    const { status, receivedBytes } = receiptOf(await deliveryOf(id), 'west')
    assert.ok(status === 'done' && receivedBytes < 4 * MIB)
  })

  await all.test("the machines of a site share the site's rate", async () => {
    const rate = 256 * KIB
    const shareOf = async (till: Agent): Promise<number> => (await ask<Rates>(till, '/v1/rates')).site!.share.download
    const limits = async (): Promise<number> => (await shareOf(east)) + (await shareOf(west))
    for (const till of [east, west]) await run(till, 0, 'rate', '--site', String(rate))
    const first = await begin('first', 32 * MIB, east)
    await until('east alone has the whole rate', async () => (await shareOf(east)) === rate)
    const second = await begin('second', 32 * MIB, west)
    await until('both have half of it', async () => (await stateOf(second.id, 'west')).haveBytes > 0 && (await limits()) === rate)
    for (const { id } of [first, second]) await hq.cli('deliveries', 'cancel', id)
    for (const till of [east, west]) await run(till, 0, 'rate', '--site', '0')
  })

  await all.test('a machine that gossip has forgotten stays in the inventory, and a delivery counts it', async () => {
    await until('east has reported its release', async () => (await inventory())[0]?.releases?.['app'] !== undefined)
    await east.end('SIGTERM')
    await until('it is absent', async () => (await inventory())[0]?.status === 'absent')
    assert.match(await run(hq, 0, 'members', '--all'), /^east +absent +\d{4}-\S+ [\d:]+[+-]\d\d:\d\d +127\.\S+ +\d+\.\d+\.\d+ +role=till$/m)
    assert.doesNotMatch(await run(hq, 0, 'members'), /east/)
    assert.match(await run(hq, 3, ...(await release('v3', '--timeout', '5s'))), /^east: (left|unreachable)[^]*--allow absent-members/m)
    assert.match(await run(hq, 0, ...(await release('v3b', '--allow', 'absent-members'))), /left out, because they are off: east/)
    assert.match(await run(hq, 3, ...(await release('v4', '--require-inventory', '--timeout', '5s'))), /^east: left/m)
  })

  await all.test('a rollout goes on without it, and the command, the metrics and the dashboard say that it lacks the release', async () => {
    assert.match(
      await run(hq, 0, ...(await release('v5', '--batch', '1', '--skip-absent', '--standing'))),
      /^west: done[^]*^owed .*: east$/m,
    )
    const { destinations } = JSON.parse(await run(hq, 3, 'releases', '--all', '--json')) as { destinations: DestinationInfo[] }
    const [off, on] = destinations[0]!.members!
    const { createdAt } = await deliveryOf('v5')
    assert.deepEqual([off!.state, off!.isOff, off!.lacksSince, on!.state], ['other', true, createdAt, 'desired'])
    assert.match(await run(hq, 3, 'releases', 'app', '--all'), /^east +v1 .* lacks the desired one, ordered .*; off since /m)
    const counted = /polycast_release_machines\{dest="app",state="desired"\} 1\n.*state="lacking"\} 1\n/
    await until('the metrics have it', async () => counted.test(await metrics()))
    assert.match(await metrics(), /polycast_inventory_machines\{status="absent",version="\S+"\} 1\n/)
    const boardNames = async () => (await ask<BoardUpdate>(hq, '/v1/board')).board?.releases?.['app']?.lackingNames.join()
    await until('the dashboard has it', async () => (await boardNames()) === 'east')
  })

  await all.test("the seed tells of a wrong clock, also if that keeps the machine from accepting the seed's certificate", async () => {
    const slow = `--import=data:text/javascript,{const%20now=Date.now;Date.now=()=>now()-400*864e5}`
    const late = await cluster.start('east', { launcher: ['env', `NODE_OPTIONS=${slow}`] })
    await until('the seed logs it', () => hq.logged('member-clock-wrong').length > 0)
    await until('the inventory has it', async () => /The clock of east was 400 days behind/.test(await run(hq, 0, 'members', '--all')))
    await late.end('SIGKILL')
  })

  await all.test('a machine leaves the inventory when it is forgotten, and comes back when it is heard', async () => {
    await run(hq, 0, 'forget', 'east')
    assert.deepEqual(
      (await inventory()).map(({ name }) => name),
      ['hq', 'west'],
    )
    await east.start()
    await until('it has the standing release', async () => (await stateOf('v5', 'east'))?.receipt?.status === 'done')
    await until('its clock is right again', async () => (await inventory())[0]?.clockAheadMs === undefined)
    assert.equal((await inventory()).length, 3)
  })

  await all.test(
    'a machine that has never started has the tags of its token, can get others, and is waited for until it is forgotten',
    async () => {
      const boxed = await runCli('join', hq.swarm, '--token', token, '--data', dataOf('boxed'), '--name', 'boxed')
      assert.equal(boxed.code, 0, boxed.stderr)
      const hasTags = (tags: object): Promise<void> =>
        until('the inventory has its tags', async () =>
          isDeepStrictEqual((await inventory()).find(({ name }) => name === 'boxed')?.tags, tags),
        )
      await hasTags({ role: 'till' })
      await run(hq, 0, 'tags', '--member', 'boxed', '--set', 'shop=17')
      await hasTags({ role: 'till', shop: '17' })
      const words = ['send', await cluster.file('v6', sampleBytes('v6', KIB)), '--to', 'shop=17', '--id', 'v6']
      assert.match(await run(hq, 0, ...words, '--batch', '1', '--skip-absent', '--standing'), /waits for members that are off/)
      await run(hq, 0, 'forget', 'boxed')
      await until('the rollout goes on', async () => (await deliveryOf('v6')).state === 'standing')
      assert.deepEqual((await deliveryOf('v6')).members, [])
    },
  )

  await all.test("a machine that moves between two groups takes each group's standing release, also the older one", async () => {
    const runs = (id: string): Promise<void> => until(`west runs ${id}`, () => existsSync(west.received(`rings/current/${id}`)))
    for (const ring of ['a', 'b']) {
      const file = await cluster.file(`ring-${ring}`, sampleBytes(ring, KIB))
      await run(hq, 0, 'send', file, '--to', `ring=${ring}`, '--dest', 'rings', '--release', '--standing')
    }
    for (const ring of ['b', 'a', 'b', 'a']) {
      await run(hq, 0, 'tags', '--member', 'west', '--set', `ring=${ring}`)
      await runs(`ring-${ring}`)
    }
  })

  await all.test('the seed logs a clone that it refuses', async () => {
    cpSync(path.join(west.dataDirectory, 'trust'), path.join(dataOf('clone'), 'trust'), { recursive: true })
    await cluster.start('west', { dataDirectory: dataOf('clone') }).catch(() => undefined) // It ends when it is refused.
    await until('the seed logs it', () => hq.logged('clone-refused').length > 0)
  })
})

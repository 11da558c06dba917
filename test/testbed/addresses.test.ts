/** Machines whose addresses come late, change, and are given to others, while their agents run. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { Cluster, receiptOf, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { startOn } from './testing/host-agents.ts'
import { allAlive, limitUpload, membersOf, partialBytes } from './testing/host-api.ts'
import { Lan } from './testing/lan.ts'

const EVERYWHERE = '0.0.0.0'
const GROUPS_ROUTE = 'ip route replace 224.0.0.0/4 dev eth0'

function readdress(lan: Lan, host: number, from: string | undefined, to: string | undefined): void {
  const commands = [
    ...(from === undefined ? [] : [`ip addr del ${from}/16 dev eth0`]),
    ...(to === undefined ? [] : [`ip addr add ${to}/16 brd + dev eth0`, GROUPS_ROUTE]),
  ]
  lan.onHost(host, 'sh', '-ec', commands.join('\n'))
}

async function addressOf(agent: Agent, name: string): Promise<string | undefined> {
  return (await membersOf(agent)).find((member) => member.name === name && member.status === 'alive')?.address
}

/** All addresses of members that the agents have been told since they started. */
function told(agents: readonly Agent[]): string {
  return JSON.stringify(agents.flatMap(({ name, log }) => log.flatMap(({ member, address }) => (member === name ? [] : [address]))))
}

test('addresses that come late, change, and are given to others', async (t) => {
  const lan = Lan.up({ prefix: 'addresses', hosts: 4 })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const bytes = sampleBytes('address', 200_000)
  const file = await cluster.file('app', bytes)
  const flags = ['--log-level', 'debug']
  // A network that many machines have for themselves, and find first.
  const inner = 'ip link add aa0 type veth peer name aa1; ip addr add 192.168.99.1/24 dev aa0; ip link set aa0 up; ip link set aa1 up'
  for (const host of [0, 2, 3]) lan.onHost(host, 'sh', '-ec', inner)
  const h0 = await startOn(cluster, lan, 0, { address: EVERYWHERE, flags })
  const send = async (name: string, dest: string): Promise<string | undefined> => {
    const { stdout } = await h0.cli('send', file, '--to', `name=${name}`, '--dest', dest, '--timeout', '30s', '--json')
    const last = JSON.parse(stdout.trim().split('\n').at(-1)!) as { delivery: Parameters<typeof receiptOf>[0] }
    return receiptOf(last.delivery, name).status
  }

  // As at boot, before DHCP has answered. The address that every guest behind NAT has does not count.
  readdress(lan, 1, lan.address(1), undefined)
  lan.onHost(1, 'ip', 'addr', 'add', '10.0.2.15/24', 'dev', 'eth0')
  const h1 = await startOn(cluster, lan, 1, { address: EVERYWHERE, flags: [...flags, '--join', lan.address(0)] })
  await t.test('an agent that starts before its machine has an address waits for one, and answers its own API', async () => {
    assert.deepEqual(
      (await membersOf(h1)).map(({ name }) => name),
      ['h1'],
    )
    await until('h1 says that it waits', () => h1.logged('waits for one').length > 0)
    assert.equal(h1.logged('waits for one').length, 1)
    readdress(lan, 1, undefined, lan.address(1))
    await until('h0 knows where h1 is', async () => (await addressOf(h0, 'h1')) === lan.address(1))
    await until('h1 knows where h0 is', async () => (await addressOf(h1, 'h0')) === lan.address(0))
    assert.equal(await send('h1', 'late'), 'done')
    assert.deepEqual(await readFile(h1.received('late')), bytes)
  })

  const h2 = await startOn(cluster, lan, 2, { address: EVERYWHERE, flags: [...flags, '--join', lan.address(0)] })
  await allAlive([h0, h1, h2])
  await t.test('an agent whose machine gets another address goes on with it, and was never gone for the others', async () => {
    readdress(lan, 1, lan.address(1), '10.77.1.101')
    for (const other of [h0, h2])
      await until(`${other.name} knows where h1 is`, async () => (await addressOf(other, 'h1')) === '10.77.1.101')
    await allAlive([h0, h1, h2])
    assert.equal(await send('h1', 'moved'), 'done')
    assert.deepEqual(await readFile(h1.received('moved')), bytes)
    for (const other of [h0, h2])
      assert.deepEqual(
        other.log.filter(({ change, member }) => change === 'failed' && member === 'h1'),
        [],
      )
  })

  await t.test('another machine that gets the former address gets nothing that is meant for the first', async () => {
    readdress(lan, 3, lan.address(3), undefined)
    const h3 = await startOn(cluster, lan, 3, { address: EVERYWHERE, flags: [...flags, '--join', lan.address(0)] })
    readdress(lan, 3, undefined, lan.address(1))
    await allAlive([h0, h1, h2, h3])
    await until('h0 knows where h3 is', async () => (await addressOf(h0, 'h3')) === lan.address(1))
    assert.equal(await send('h1', 'again'), 'done')
    assert.ok(existsSync(h1.received('again')) && !existsSync(h3.received('again')))
  })

  await t.test('the one whose order runs moves, and what it sends arrives', async () => {
    const large = await cluster.file('large', sampleBytes('large', 8_000_000))
    // The delivery cannot end before the move.
    await limitUpload(h0, '512KiB')
    const running = h0.startCli('send', large, '--to', 'name=h1,name=h2', '--dest', 'large', '--timeout', '60s')
    await until('some of it is on its way', async () => (await partialBytes(h2)) > 0)
    readdress(lan, 0, lan.address(0), '10.77.0.101')
    await limitUpload(h0, '0')
    const { code, stderr } = await running.result
    assert.equal(code, 0, stderr)
  })

  const all = told(cluster.agents)
  for (const wrong of ['127.0.0.1', '10.0.2.15', '"0.0.0.0']) assert.ok(!all.includes(wrong), `${wrong} was told: ${all}`)
})

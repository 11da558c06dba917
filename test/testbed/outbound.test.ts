/**
 * Outbound members behind real routers, a proxy and a load balancer. test/features/outbound.test.ts has their services.
 *
 * The seeds are h0 and h1. The shop has the machines till and desk. The office lets kiosk reach only the load balancer, and laptop only
 * the proxy on its router. The machines till and kiosk have the same private address.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { AgentInfo, AgentStatus } from '#src/agent/api/http/schemas/schemas.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { Cluster, hashOf, MIB, receiptOf, sampleBytes, sha256, until } from '../testing/cluster.ts'
import { askDistantApi } from '../testing/distant-api.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { needs } from '../testing/shell.ts'
import { Lan } from './testing/lan.ts'
import { GATEWAY, Site } from './testing/nat-site.ts'
import { Machine, start } from './testing/up-machine.ts'

const [SHOP, OFFICE, BALANCER, DEPOT] = [2, 3, 4, 5]
const CONTENT_BYTES = 8 * MIB
const SAYS_OUTBOUND = /It is an outbound member: it needs no open port, and is reached through the seed h[01]\./

/** Gives each connection to the next of the hosts in its arguments. */
const BALANCER_SCRIPT = `
  const hosts = process.argv.slice(1)
  net.createServer((client) => {
    hosts.push(hosts.shift())
    const seed = net.connect(7947, hosts[0])
    stream.pipeline(client, seed, client, () => [client, seed].forEach((socket) => socket.destroy()))
  }).listen(9000, () => console.log('listening'))`

test('machines that only connect outwards', async (t) => {
  const lan = Lan.up({ prefix: 'outbound', hosts: 6 })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const [shop, office] = [new Site(lan, SHOP), new Site(lan, OFFICE)]
  const behind = (site: Site, name: string, address: string): Machine => new Machine(cluster, name, site.addMachine(name, address))
  const [h0, h1] = [new Machine(cluster, 'h0', lan.launcher(0)), new Machine(cluster, 'h1', lan.launcher(1))]
  const [till, desk] = [behind(shop, 'till', '192.168.1.11'), behind(shop, 'desk', '192.168.1.12')]
  const [kiosk, laptop] = [behind(office, 'kiosk', '192.168.1.11'), behind(office, 'laptop', '192.168.1.13')]
  office.block(`ip saddr 192.168.1.11 ip daddr != ${lan.address(BALANCER)}`)
  office.block('ip saddr 192.168.1.13')
  const balancer = start([...lan.launcher(BALANCER), process.execPath, '-e', BALANCER_SCRIPT, lan.address(0), lan.address(1)])

  const [, token = '', printed = ''] = /echo (\S+) .*up --join (\S+) --token -/.exec(await h0.must(['up', '--new', '--name', 'h0'])) ?? []
  const joining = ({ name }: Machine, address = printed): string[] => ['up', '--join', address, '--token', token, '--name', name]
  await until('the load balancer listens', () => balancer.printed() !== '')

  /** Sends a new content, and checks each receiver's receipt and bytes. `meanwhile` gets a way to look at the running delivery. */
  const deliver = async (
    dest: string,
    sender: Machine,
    receivers: readonly Machine[],
    meanwhile?: (look: () => Promise<DeliveryInfo>) => Promise<void>,
  ): Promise<void> => {
    const bytes = sampleBytes(dest, CONTENT_BYTES)
    const order = { source: await cluster.file(dest, bytes), selector: receivers.map(({ name }) => `name=${name}`).join(), dest }
    const { id } = await askDistantApi<DeliveryInfo>(sender, 'POST', '/v1/deliveries?reply=start', order)
    const look = (): Promise<DeliveryInfo> => askDistantApi(sender, 'GET', `/v1/deliveries/${id}`)
    await meanwhile?.(look)
    await until(`the delivery of ${dest} ends`, async () => (await look()).state !== 'running')
    const delivery = await look()
    for (const { name, dataDirectory } of receivers) {
      assert.equal(receiptOf(delivery, name).status, 'done', JSON.stringify(delivery))
      assert.equal(await hashOf(path.join(dataDirectory, 'files', dest)), sha256(bytes))
    }
  }
  const assertOneCopy = async (action: () => Promise<void>): Promise<void> => {
    const before = shop.receivedBytes
    await action()
    const copies = (shop.receivedBytes - before) / CONTENT_BYTES
    assert.ok(copies > 1 && copies < 1.5, `the shop's line has carried ${copies.toFixed(2)} copies`)
  }

  await t.test('on a machine that can be dialled, --outbound and --no-outbound choose the kind of member', async () => {
    assert.match(await h1.must([...joining(h1), '--outbound']), SAYS_OUTBOUND)
    assert.match(await h1.must(['up', '--no-outbound']), /h0 reaches its ports/)
    await h0.must(['seed', 'add', 'h1'])
  })

  await t.test('behind NAT, up or the agent makes an outbound member, unless --no-outbound is given', async () => {
    const refusedFirst = async (): Promise<string> => {
      const { code, stderr } = await desk.run([...joining(desk), '--no-outbound'])
      assert.match(stderr, /NAT/)
      await until('its agent knows that too', async () => 'reachProblem' in (await askDistantApi<AgentStatus>(desk, 'GET', '/v1/status')))
      assert.match((await desk.run(['status'])).stdout, /problem: This machine is behind NAT/)
      assert.deepEqual([code, (await desk.listed('desk'))?.outbound], [3, undefined])
      return await desk.must(joining(desk))
    }
    /** A machine joins where it can be dialled. Its agent is then started behind NAT, without up. */
    const shipped = async (): Promise<void> => {
      const [before, moved] = [new Machine(cluster, 'moved', lan.launcher(DEPOT)), behind(shop, 'moved', '192.168.1.14')]
      assert.match(await before.must(joining(before)), /reaches its ports/)
      await before.must(['down'])
      const agent = moved.run(['agent'])
      await until('it is an outbound member', async () => (await h0.listed('moved'))?.outbound !== undefined)
      await deliver('shipped', h0, [moved])
      await moved.must(['down'])
      const { code, stderr } = await agent
      assert.deepEqual([code, stderr.match(/became-outbound/g)?.length], [0, 1], stderr)
    }
    const joins = Promise.all([refusedFirst(), till.must(joining(till)), kiosk.must(joining(kiosk, `${lan.address(BALANCER)}:9000`))])
    const [outputs] = await Promise.all([joins, shipped()])
    for (const output of outputs) assert.match(output, SAYS_OUTBOUND)
    assert.match(outputs[1], /^The reason: This machine is behind NAT/m)
    assert.match(await till.must(joining(till)), /runs here already[^]*It is an outbound member/)
  })

  await t.test('a site fetches one copy, and no private address is dialled at another site', async () => {
    for (const machine of [h0, h1, till, desk, kiosk]) await machine.untilAlive(till, desk, kiosk)
    const [ofTill, ofDesk, ofKiosk] = await Promise.all([till, desk, kiosk].map(async ({ name }) => (await h0.listed(name))!.outbound!))
    assert.deepEqual([ofTill!.seenAddress, ofDesk!.site], [lan.address(SHOP), ofTill!.site])
    assert.notEqual(ofKiosk!.site, ofTill!.site)
    await assertOneCopy(() => deliver('shared', h0, [till, desk, kiosk]))
    const neighbours = execFileSync('ip', ['-n', lan.namespace('kiosk'), '-4', 'neighbour'], { encoding: 'utf8' })
    assert.deepEqual(neighbours.match(/^\S+/gm), [GATEWAY])
  })

  await t.test('a delivery goes on where it was when the router forgets its connections and gets another address', async () => {
    lan.rate(SHOP, '16mbit')
    await assertOneCopy(() =>
      deliver('renumbered', h0, [till, desk], async (look) => {
        await until('most of it is there', async () => (await look()).members.some(({ haveBytes }) => haveBytes > 0.55 * CONTENT_BYTES))
        shop.renumber('10.77.9.9')
      }),
    )
    lan.rate(SHOP, 'none')
    for (const { name } of [till, desk])
      await until(`${name} is listed at the new address`, async () => (await h1.listed(name))?.outbound?.seenAddress === '10.77.9.9')
  })

  await t.test('a site that isolates its machines still gets its deliveries', async () => {
    shop.isolate(['till', 'desk'], true)
    const before = shop.receivedBytes
    await deliver('isolated', h1, [till, desk])
    assert.ok(shop.receivedBytes - before > 2 * CONTENT_BYTES, 'each machine has fetched its own copy')
    await Promise.all([till, desk].map((machine) => machine.must(['down'])))
  })

  await t.test('a proxy with a login leads to a port that is published as 443, also after a restart', needs('tinyproxy'), async () => {
    lan.onHost(0, 'nft', 'table ip publish { chain in { type nat hook prerouting priority dstnat; tcp dport 443 redirect to 7947; }; }')
    const settings = [`Listen ${GATEWAY}`, 'Port 3128', 'ConnectPort 443', 'BasicAuth clerk sesame', 'LogLevel Info', '']
    const file = await cluster.file('tinyproxy.conf', Buffer.from(settings.join('\n')))
    start([...lan.launcher(OFFICE), 'tinyproxy', '-d', '-c', file])
    await until('the proxy listens', () => lan.onHost(OFFICE, 'ss', '-Hltn').includes(':3128'))
    const line = joining(laptop, `${lan.address(0)}:443`)

    const { code, stdout, stderr } = await laptop.run(line, { HTTPS_PROXY: `http://clerk:barley@${GATEWAY}:3128` })
    assert.match(stderr, /proxy.*192\.168\.1\.1:3128/)
    assert.deepEqual([code === 0, (stdout + stderr).includes('barley')], [false, false], stderr)

    assert.match(await laptop.must(line, { HTTPS_PROXY: `http://clerk:sesame@${GATEWAY}:3128` }), SAYS_OUTBOUND)
    const moved = await laptop.run(['up'], { HTTPS_PROXY: `http://${GATEWAY}:3129` })
    assert.match(moved.stdout + moved.stderr, /the earlier ones are kept[^]*:443: [^]*proxy http:\/\/192\.168\.1\.1:3129/)
    assert.match(await laptop.must(['up'], { HTTPS_PROXY: `http://clerk:sesame@${GATEWAY}:3128` }), SAYS_OUTBOUND)
    await laptop.must(['down'])
    assert.match(await laptop.must(['up']), SAYS_OUTBOUND)
    // The proxy does not connect to the sender's port, so these bytes go through h0.
    await h1.untilAlive(laptop)
    await deliver('proxied', h1, [laptop])
    await laptop.must(['down'])
    assert.doesNotMatch(readFileSync(path.join(laptop.dataDirectory, 'agent.log'), 'utf8'), /sesame/)
  })

  await t.test('a machine with a certificate of another cluster gets nothing', async () => {
    const foreign = await new SecuredCluster(cluster).outbound('stranger', 'shop', [printed])
    // The stranger is made to trust the seeds, so that the refusal can only come from them.
    appendFileSync(
      path.join(foreign.dataDirectory, 'trust/authorities.pem'),
      readFileSync(path.join(h0.dataDirectory, 'trust/authorities.pem')),
    )
    const stranger = await cluster.start('stranger', {
      ...foreign,
      address: '192.168.1.20',
      launcher: shop.addMachine('stranger', '192.168.1.20'),
    })
    await until('it is refused', () => stranger.logged('standing-link-down').some(({ reason }) => /certificate/.test(String(reason))))
    assert.deepEqual(
      (await stranger.members()).map(({ name }) => name),
      ['stranger'],
    )
    assert.deepEqual([await h0.listed('stranger'), existsSync(stranger.received('shared'))], [undefined, false])
    await stranger.end('SIGKILL')
  })

  await t.test('a member behind a load balancer moves to the other seed when its own is lost', async () => {
    const [lost, left] = (await h0.listed('kiosk'))!.outbound!.seed === 'h0' ? [h0, h1] : [h1, h0]
    process.kill((await askDistantApi<AgentInfo>(lost, 'GET', '/v1/agent')).pid, 'SIGKILL')
    await deliver('balanced', left, [kiosk])
    assert.equal((await left.listed('kiosk'))?.outbound?.seed, left.name)
  })
})

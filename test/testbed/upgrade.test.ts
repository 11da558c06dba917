/** `polycast upgrade` with real executables, for machines behind a real router. test/packages/upgrade-service.test.ts has systemd. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { after, test } from 'node:test'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { ProgramFolder } from '#src/agent/deliveries/upgrades/program-folder.js'
import { version } from '#src/cli/package-version.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { alter } from '../install/testing/altered-executables.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { Cluster, eventsOf, MIB, receiptOf, until } from '../testing/cluster.ts'
import { askDistantApi } from '../testing/distant-api.ts'
import { Lan } from './testing/lan.ts'
import { Site } from './testing/nat-site.ts'
import { Machine } from './testing/up-machine.ts'

const VERSION = version()
const [BROKEN, NEXT] = ['8', '9'].map((major) => major + VERSION.slice(1)) as [string, string]

const built = new BuiltPackages()
after(() => built.remove())

test('agents behind NAT upgrade from the centre', async (t) => {
  const lan = Lan.up({ prefix: 'upgrade', hosts: 2 })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const { file: installed } = await built.executable(VERSION)
  const shop = new Site(lan, 1)
  const hq = new Machine(cluster, 'hq', lan.launcher(0), [installed])
  const [till1, till2] = [1, 2].map((n) => new Machine(cluster, `till${n}`, shop.addMachine(`till${n}`, `192.168.1.1${n}`), [installed]))
  await hq.must(['up', '--new', '--name', 'hq'])
  const [token = ''] = /pc1\.\S+/.exec(await hq.must(['token', 'create', '--limited', '--tag', 'role=till'])) ?? []
  await Promise.all(
    [till1!, till2!].map((till) => till.must(['up', '--join', lan.address(0), '--token', token, '--name', till.name, '--allow-upgrades'])),
  )
  const agentOf = (machine: Machine): Promise<AgentInfo> => askDistantApi(machine, 'GET', '/v1/agent')
  const upgrade = async (...words: string[]): Promise<DeliveryInfo & { code: number | null }> => {
    // The trial's time is also the limit for the new agent's start, which takes seconds on a busy machine.
    const result = await hq.run(['upgrade', ...(words.includes('--trial') ? [] : ['--trial', '20s']), ...words, '--json'])
    const { delivery } = eventsOf(result).at(-1) as { delivery?: DeliveryInfo }
    assert.ok(delivery, result.stdout + result.stderr)
    return { ...delivery, code: result.code }
  }
  const { pid } = await agentOf(till1!)

  const crashing = await alter(installed, VERSION, BROKEN, 'crashes')
  await t.test('a build that crashes is rolled back on the first machine, and the rollout stops there', async () => {
    const delivery = await upgrade(crashing, '--to', 'role=till')
    const receipts = delivery.members.flatMap(({ receipt }) => receipt ?? [])
    assert.deepEqual([delivery.code, delivery.state, receipts.length], [3, 'paused', 1])
    assert.match(receipts[0]!.error!.message, /exited with \d+ before it reached a seed; the machine runs \S+ as before/)
    assert.deepEqual([(await agentOf(till1!)).version, (await agentOf(till2!)).version], [VERSION, VERSION])
    await hq.must(['deliveries', 'cancel', delivery.id])
  })

  await t.test(variation('a build that crashes after it has connected is rolled back too'), async () => {
    const delivery = await upgrade(await alter(installed, VERSION, BROKEN, 'crashes-late'), '--to', 'till1', '--trial', '1m')
    assert.match(receiptOf(delivery, 'till1').error!.message, /exited with 70 .* into its trial/)
    assert.deepEqual([delivery.code, (await agentOf(till1!)).version], [3, VERSION])
  })

  const stranded = await alter(installed, VERSION, BROKEN, 'cannot-connect')
  await t.test(variation('a build that cannot connect is rolled back when its time is over'), async () => {
    const delivery = await upgrade(stranded, '--to', 'till1', '--trial', '8s')
    assert.match(receiptOf(delivery, 'till1').error!.message, /reached no seed within 8/)
    assert.deepEqual([delivery.code, (await agentOf(till1!)).version], [3, VERSION])
  })

  await t.test(variation('after kill -9 in a trial the old agent starts, and says that the trial was interrupted'), async () => {
    const upgrading = upgrade(stranded, '--to', 'till2', '--trial', '2m')
    const { pid: old } = await agentOf(till2!)
    const children = (): number[] => readFileSync(`/proc/${old}/task/${old}/children`, 'utf8').split(' ').map(Number).filter(Boolean)
    await until('the new agent runs', async () => (await agentOf(till2!).catch(() => undefined))?.version === BROKEN)
    for (const one of [old, ...children()]) process.kill(one, 'SIGKILL')
    await till2!.must(['up'])
    assert.match(receiptOf(await upgrading, 'till2').error!.message, /was interrupted during its trial/)
  })

  const next = await alter(installed, VERSION, NEXT)
  await t.test('each processor has its order, and a machine without consent says so', async () => {
    const foreign = await alter(installed, VERSION, NEXT, 'foreign')
    assert.match(receiptOf(await upgrade(foreign, '--to', 'till1'), 'till1').error!.message, /which needs one for (x|arm)64/)
    await till2!.must(['down'])
    // Nobody is there to try it, so the command does not wait.
    const untried = await upgrade(next, '--to', 'role=till,name=till2')
    assert.deepEqual([untried.code, untried.owed], [0, ['till2']])
    await hq.must(['deliveries', 'cancel', untried.id])
    const delivery = await upgrade(foreign, next, '--to', 'all')
    assert.deepEqual([delivery.code, delivery.state], [3, 'standing'], JSON.stringify(delivery.members))
    assert.match(receiptOf(delivery, 'hq').error!.message, /polycast up --allow-upgrades/)
    const { status, version: reported, receivedBytes } = receiptOf(delivery, 'till1')
    assert.deepEqual([status, reported], ['done', NEXT])
    assert.ok(receivedBytes < 4 * MIB, `${receivedBytes} bytes have crossed the line`)
    const after = await agentOf(till1!)
    assert.deepEqual([after.version, after.pid], [NEXT, pid])
  })

  let forAll = ''
  await t.test(variation('a machine that was off is upgraded when it returns, and the seed last'), async () => {
    await till2!.must(['up'])
    const hasReceipt = async (): Promise<boolean> => (await hq.must(['deliveries', 'show']).catch(String)).includes('till2: done')
    await until('it has the standing upgrade', hasReceipt)
    await hq.must(['up', '--allow-upgrades'])
    const { id, code, members } = await upgrade(next, '--to', 'all')
    forAll = id
    assert.deepEqual([code, members.map(({ receipt }) => receipt?.version)], [0, [NEXT, NEXT, NEXT]])
    const hasNext = async (): Promise<boolean> => (await hq.must(['members', '--all'])).split(` ${NEXT} `).length === 4
    await until('the inventory has the new versions', hasNext)
  })

  await t.test(variation('the installed program starts the upgraded one, and an older version needs --downgrade'), async () => {
    await till1!.must(['restart'])
    assert.equal((await agentOf(till1!)).version, NEXT)
    const folder = new ProgramFolder(till1!.dataDirectory)
    assert.deepEqual(
      readdirSync(folder.path).toSorted(),
      [path.basename(folder.fileOf(folder.read().current!)), 'consent', 'state.json', 'state.json.sum'].toSorted(),
    )
    await hq.untilAlive(till1!)
    assert.match(receiptOf(await upgrade(installed, '--to', 'till1'), 'till1').error!.message, /--downgrade/)
  })

  await t.test(variation('a machine that was upgraded before gets only differences, also after a failure'), async () => {
    for (const file of [stranded, crashing]) {
      const delivery = await upgrade(file, '--to', 'till1', '--downgrade', '--trial', '1s')
      assert.match(receiptOf(delivery, 'till1').error!.message, new RegExp(`the machine runs ${NEXT} as before`))
      assert.ok(delivery.sentBytes < 4 * MIB, `${delivery.sentBytes} bytes were sent: ${JSON.stringify(receiptOf(delivery, 'till1'))}`)
    }
  })

  await t.test(variation('a program that crashes three times in a row after its trial gives way to the one before'), async () => {
    await till2!.must(['restart'])
    for (let count = 0; count < 3; count++) {
      const { pid: crashed, version: running } = await agentOf(till2!)
      assert.equal(running, NEXT)
      process.kill(crashed, 'SIGKILL')
      await until('it has ended', () => !existsSync(`/proc/${crashed}/exe`))
      await till2!.must(['up'])
    }
    assert.equal((await agentOf(till2!)).version, VERSION)
    const isTold = async (): Promise<boolean> =>
      /^till2: failed .* crashed 3 times/m.test((await hq.run(['deliveries', 'show', forAll])).stdout)
    await until('the seed is told', isTold)
  })

  await t.test('a token of the role deliver may not upgrade', async () => {
    const [token = ''] = /pc\w+\.\S+/.exec(await hq.must(['token', 'create', '--role', 'deliver', '--name', 'ci'])) ?? []
    const { code, stderr } = await hq.run(['upgrade', next, '--to', 'all'], { POLYCAST_TOKEN: token })
    assert.match(stderr, /ci is neither a seed nor a token of the role admin/)
    assert.notEqual(code, 0)
  })
})

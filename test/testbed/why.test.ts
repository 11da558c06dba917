/**
 * `polycast why` in staged cases. Each case is staged once and asked about once. Its limit is far below everything else and holds for
 * many seconds, so that the verdict is the same on a busy machine. Two clusters work at the same time: one has the limits of machines,
 * and the other those of the network. Each has its own LAN, because the other's multicast would be foreign traffic on its links.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import type { FullReport } from '#src/agent/operations/doctor/report.js'
import type { WhyReport } from '#src/agent/operations/why/why-report.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { askDistantApi } from '../testing/distant-api.ts'
import { startOn } from './testing/host-agents.ts'
import { allAlive } from './testing/host-api.ts'
import { Lan, whyNotRouted } from './testing/lan.ts'
import { OwnDisk, Throttle, whyNoThrottle } from './testing/throttles.ts'

/** The hosts of the two clusters. The first of each sends. */
const MACHINE_HOSTS = [0, 1, 2, 3]
const NETWORK_HOSTS = [4, 5, 6, 7, 8]
const ROUTED_HOSTS = [7, 8]
const SLOW_DISK_HOST = 2
/**
 * A member with a starved CPU or a full link is neither declared dead nor given up as unreachable. Under the CPU quota, the default
 * timeout of a call leaves it only 0.2 s of CPU for the answer.
 */
const PATIENT_FLAGS = ['--gossip-profile', 'wan', '--call-timeout', '2m']
const FLAGS = ['--no-discovery', '--mirror', '127.0.0.1:0', '--keep-free', '0', ...PATIENT_FLAGS]
const MBIT = 1e6 / 8
/** The pause between two polls of a delivery. It is long, so that polling takes no CPU from the cases. */
const LOOK_PAUSE_MS = 1000

interface Bed {
  readonly lan: Lan
  readonly cluster: Cluster
  readonly disk: OwnDisk | undefined
  start(): Promise<Agent[]>
  throttle(controller: 'cpu' | 'io', agent: Agent): Throttle
}

test('polycast why names the limit that was staged', { skip: whyNotRouted(), concurrency: true }, async (t) => {
  await Promise.all([t.test('in a machine', machineCases), t.test(variation('in the network'), networkCases)])
})

async function machineCases(t: TestContext): Promise<void> {
  const bed = await openBed(t, MACHINE_HOSTS)
  const { lan, disk } = bed
  const [h0, h1, h2, h3] = (await bed.start()) as [Agent, Agent, Agent, Agent]
  const send = sender(bed, h0)
  const [command, ...args] = [...lan.launcher(0), process.execPath, path.join(import.meta.dirname, 'testing/slow-registry.js')]
  const registry = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => registry.kill())
  const [image = '', url = ''] = ((await once(createInterface({ input: registry.stdout }), 'line')) as [string])[0].split(' ')

  // Each of these limits holds for one delivery only. They use different members, so that each thread has little to do.
  await Promise.all([
    t.test('a slow source, in words', async () => {
      await run(h0, 'send', url, '--to', 'name=h3', '--dest', 'from-source', '--id', 'source')
      assert.match(
        await run(h2, 'why', 'source'),
        /\nThe source limited it: h0 got it at [\d.]+ Mbit\/s\. \[source\]\n {4}h0 read 1\.5 MiB .*What to change: /s,
      )
    }),
    t.test('a slow registry, asked by the image at another node', async () => {
      await run(h0, 'image', 'pull', image, '--to', 'name=h0')
      assertCause(await why(h3, image), 'source', 'h0')
    }),
    t.test("the delivery's rate", async () => {
      await sender(bed, h1)('rated', 2.5, '--rate', '1mbit', '--to', 'name=h2')
      assertCause(await why(h3, 'rated'), 'rate-limit')
    }),
  ])

  await t.test("one member's download rate, while it runs", async (c) => {
    await run(h3, 'rate', '--download', '1mbit')
    // h2 is left out, because it would still be syncing these bytes when its disk is throttled.
    await send('held', 8, '--detach', '--to', 'name=h1,name=h3')
    c.after(() => run(h0, 'deliveries', 'cancel', 'held-id').finally(() => run(h3, 'rate', '--download', '0')))
    await untilHas(h0, 'held', 'h3', 0.75 * MIB)
    const report = await why(h2, 'held')
    assertCause(report, 'rate-limit', 'h3')
    assert.deepEqual([report.isRunning, report.figures['limitBytesPerSec']], [true, MBIT])
  })

  await t.test(variation('one slow disk'), { skip: whyNoThrottle('io') }, async (c) => {
    const group = bed.throttle('io', h2)
    group.writes(disk!, MIB / 4)
    c.after(() => group.writes(disk!, 0))
    await send('stored', 3)
    assertCause(await why(h1, 'stored'), 'disk', 'h2')
  })

  await t.test(variation('a small CPU quota'), { skip: whyNoThrottle('cpu') }, async () => {
    const group = bed.throttle('cpu', h1)
    group.cpu(50)
    await send('hashed', 2).finally(() => group.cpu(undefined))
    const report = await why(h2, 'hashed')
    assertCause(report, 'cpu', 'h1')
    assert.match(report.sentence, /quota/)
  })

  await t.test(variation('loss on the way to one member'), async () => {
    lan.loss(1, { percent: 20 })
    // TCP may back off for minutes at this loss, so the end is not waited for.
    await send('lossy', 4, '--detach', '--to', 'name=h1,name=h2')
    await untilHas(h0, 'lossy', 'h1', MIB)
    const report = await why(h3, 'lossy')
    // If h1 is not expelled from the multicast group, only the group's repairs show the loss, and they name no member.
    assertCause(report, 'loss', report.sentence.includes('multicast') ? undefined : 'h1')
  })
}

async function networkCases(t: TestContext): Promise<void> {
  const bed = await openBed(t, NETWORK_HOSTS)
  const { lan } = bed
  lan.routed(ROUTED_HOSTS, [])
  const agents = await bed.start()
  const [h4, h5, , h7, h8] = agents as [Agent, Agent, Agent, Agent, Agent]
  const send = sender(bed, h4)

  await t.test("the sender's uplink", async (c) => {
    lan.testbed('rate', 'h4', 'none', '1mbit')
    c.after(() => lan.rate(4, 'none'))
    // Below multicast-min-size, because a multicast group does not show which of its links is the slowest.
    await send('uploaded', 0.875)
    assertCause(await why(h8, 'uploaded'), 'uplink', 'h4')
  })

  await t.test("one member's link, asked by the member", async (c) => {
    lan.rate(6, '2mbit')
    c.after(() => lan.rate(6, 'none'))
    await send('downloaded', 2)
    assertCause(await why(h5, 'h6'), 'link', 'h6')
  })

  await t.test('nothing: all links are alike, and full', async (c) => {
    for (const host of NETWORK_HOSTS) lan.rate(host, '2mbit')
    c.after(() => NETWORK_HOSTS.forEach((host) => lan.rate(host, 'none')))
    await send('even', 2.5)
    assertCause(await why(h7, 'even'), 'nothing')
  })

  await t.test('a member with the zone of the other site', async () => {
    lan.onRouter('tc', 'qdisc', 'add', 'dev', 'lan2', 'root', 'tbf', 'rate', '1mbit', 'burst', '16kb', 'limit', '128kb')
    await Promise.all(agents.map((agent) => run(agent, 'tags', '--set', `zone=${agent === h7 ? 'far' : 'near'}`)))
    await send('zoned', 1.125)
    const report = await why(h5, 'zoned')
    assertCause(report, 'zone', 'h8')
    assert.match(report.advice, /zone=far$/)
  })

  await t.test('the link between the two sites', async () => {
    await run(h8, 'tags', '--set', 'zone=far')
    // Up to six connections share these bytes. The doctor sees that both far members were slow only if one to each has carried 512 KiB.
    await send('crossed', 4)
    const [report, doctor] = await Promise.all([why(h5, 'crossed'), h4.cli('doctor', '--json')])
    // If one relay sent all across, its uplink remains a suspect.
    assertCause(report, report.cause === 'unknown' ? 'unknown' : 'shared-link')
    assert.match(report.sentence, /link from the zone near to the zone far/)
    const { examined } = JSON.parse(doctor.stdout) as FullReport
    const blamed = examined.filter(({ findings }) => findings.some(({ code }) => code === 'link-slow'))
    // h6 had a slow link of its own in an earlier case.
    assert.deepEqual(
      blamed.filter(({ name }) => name !== 'h6'),
      [],
    )
  })
}

async function openBed(t: TestContext, hosts: readonly number[]): Promise<Bed> {
  const lan = Lan.up({ prefix: `${process.env['TESTBED_PREFIX'] ?? 'why'}${hosts[0]}`, hosts: hosts.at(-1)! + 1 })
  const cluster = await Cluster.open(t)
  // The data directories are in memory, because other writers can stall the machine's disk for seconds.
  const scratch = await mkdtemp(path.join(tmpdir(), 'polycast-test-why-'))
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', scratch])
  const disk = hosts.includes(SLOW_DISK_HOST) && whyNoThrottle('io') === false ? new OwnDisk(scratch) : undefined
  const throttles: Throttle[] = []
  t.after(async () => {
    lan.down()
    for (const throttle of throttles) throttle.remove()
    disk?.unmount()
    execFileSync('umount', ['--lazy', scratch])
    await rm(scratch, { recursive: true })
  })
  const startOne = (host: number, join: Agent[]): Promise<Agent> =>
    startOn(cluster, lan, host, {
      join,
      flags: FLAGS,
      dataDirectory: path.join(host === SLOW_DISK_HOST && disk !== undefined ? disk.folder : scratch, `h${host}`),
    })
  return {
    lan,
    cluster,
    disk,
    async start() {
      const first = await startOne(hosts[0]!, [])
      const agents = [first, ...(await Promise.all(hosts.slice(1).map((host) => startOne(host, [first]))))]
      await allAlive(agents)
      return agents
    },
    throttle: (controller, agent) => throttles[throttles.push(new Throttle(controller, agent.pid!)) - 1]!,
  }
}

/** The returned function delivers a new file, by default to all. */
function sender({ cluster }: Bed, agent: Agent): (name: string, mebibytes: number, ...flags: string[]) => Promise<void> {
  return async (name, mebibytes, ...flags) => {
    const file = await cluster.file(name, sampleBytes(name, mebibytes * MIB))
    await run(
      agent,
      'send',
      file,
      '--id',
      `${name}-id`,
      '--dest',
      name,
      ...(flags.includes('--to') ? [] : ['--to', 'all', '--no-here']),
      ...flags,
    )
  }
}

function untilHas(agent: Agent, name: string, member: string, bytes: number): Promise<void> {
  return until(`${member} has ${bytes} bytes of ${name}`, async () => {
    await sleep(LOOK_PAUSE_MS)
    const { members } = await askDistantApi<DeliveryInfo>(agent, 'GET', `/v1/deliveries/${name}-id`)
    return members.some((one) => one.name === member && one.haveBytes >= bytes)
  })
}

async function run(agent: Agent, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function why(agent: Agent, subject: string): Promise<WhyReport> {
  return JSON.parse(await run(agent, 'why', subject, '--json')) as WhyReport
}

function assertCause(report: WhyReport, cause: WhyReport['cause'], member?: string): void {
  assert.deepEqual([report.cause, report.member, report.gaps], [cause, member, []], JSON.stringify(report))
}

/**
 * `polycast why` in staged cases, on one cluster. Each limit is far below everything else, so that the verdict also holds on a busy
 * machine. h0 sends; h3 and h4 are behind a router.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { setPriority, tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import type { WhyReport } from '#src/agent/why/why-report.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../cluster.ts'
import { startOn } from './host-agents.ts'
import { Lan, whyNotRouted } from './lan.ts'
import { OwnDisk, Throttle, whyNoThrottle } from './throttles.ts'

const HOSTS = [0, 1, 2, 3, 4]
const MBIT = 1e6 / 8

async function run(agent: Agent, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

async function why(agent: Agent, subject: string): Promise<WhyReport> {
  return JSON.parse(await run(agent, 'why', subject, '--json')) as WhyReport
}

/** Asks about a running delivery until the answer is this one. Its first seconds show no limit yet. */
async function onceNamed(agent: Agent, subject: string, cause: WhyReport['cause'], member?: string): Promise<WhyReport> {
  let report: WhyReport | undefined
  await until(`${subject} is limited by ${cause}`, async () => {
    const { code, stdout } = await agent.cli('why', subject, '--json')
    report = code === 0 ? (JSON.parse(stdout) as WhyReport) : undefined
    return report?.cause === cause && report.member === member
  })
  return report!
}

/**
 * Stages a delivery and asks about it after its end. A run that misses its tree is fetched some seconds later. In deliveries as short as
 * these, that wait can outweigh the staged limit, and `unknown` is then the true answer. So such a delivery is staged again, twice at most.
 */
async function staged(stage: (round: number) => Promise<WhyReport>): Promise<WhyReport> {
  for (let round = 0; ; round++) {
    const report = await stage(round)
    if (report.cause !== 'unknown' || round === 2) return report
  }
}

function assertCause(report: WhyReport, cause: WhyReport['cause'], member?: string): void {
  assert.deepEqual([report.cause, report.member, report.gaps], [cause, member, []], JSON.stringify(report))
}

test('polycast why names the limit that was staged', { skip: whyNotRouted() }, async (t) => {
  const lan = Lan.up({ prefix: 'why', hosts: HOSTS.length })
  const cluster = await Cluster.open(t)
  // The data directories are in memory, because other writers can stall the machine's disk for seconds.
  const scratch = await mkdtemp(path.join(tmpdir(), 'polycast-test-why-'))
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', scratch])
  const disk = whyNoThrottle('io') === false ? new OwnDisk(scratch) : undefined
  const throttles: Throttle[] = []
  const helpers: ChildProcess[] = []
  t.after(async () => {
    for (const helper of helpers) if (helper.kill()) await once(helper, 'close')
    lan.down()
    for (const throttle of throttles) throttle.remove()
    disk?.unmount()
    execFileSync('umount', ['--lazy', scratch])
    await rm(scratch, { recursive: true })
  })
  lan.routed([3, 4], [])
  const start = (host: number, join: Agent[]): Promise<Agent> =>
    startOn(cluster, lan, host, {
      join,
      flags: ['--no-multicast', '--mirror', '127.0.0.1:0', '--keep-free', '0'],
      dataDirectory: path.join(host === 2 && disk !== undefined ? disk.folder : scratch, `h${host}`),
    })
  const h0 = await start(0, [])
  const agents = [h0, ...(await Promise.all(HOSTS.slice(1).map((host) => start(host, [h0]))))]
  const [, h1, h2, h3, h4] = agents as [Agent, Agent, Agent, Agent, Agent]
  await cluster.acquainted(...agents)
  // A busy machine would be a second limit, and a true one. The agents need little CPU, and get it first.
  for (const { pid } of agents) for (const thread of await readdir(`/proc/${pid}/task`)) setPriority(Number(thread), -10)

  const send = async (name: string, mebibytes: number, ...flags: string[]): Promise<void> => {
    const file = await cluster.file(name, sampleBytes(name, mebibytes * MIB))
    await run(h0, 'send', file, '--to', 'all', '--dest', name, ...flags)
  }
  const sendAndAsk = (name: string, mebibytes: number, asked: Agent, subject?: string): Promise<WhyReport> =>
    staged(async (round) => {
      await send(`${name}${round}`, mebibytes)
      return why(asked, subject ?? `${name}${round}`)
    })
  const throttle = (controller: 'cpu' | 'io', agent: Agent): Throttle =>
    throttles[throttles.push(new Throttle(controller, agent.pid!)) - 1]!
  const [command, ...args] = [...lan.launcher(0), process.execPath, path.join(import.meta.dirname, 'slow-registry.js')]
  const registry = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  helpers.push(registry)
  const [image = '', ...urls] = ((await once(createInterface({ input: registry.stdout }), 'line')) as [string])[0].split(' ')

  await t.test('a slow source, in words', async () => {
    await staged(async (round) => {
      await run(h0, 'send', urls[round]!, '--to', 'all', '--dest', 'from-source', '--id', `source${round}`)
      return why(h3, `source${round}`)
    })
    assert.match(
      await run(h3, 'why'),
      /\nThe source limited it: h0 got it at [\d.]+ Mbit\/s\. \[source\]\n {4}h0 read 1\.5 MiB .*What to change: /s,
    )
  })

  await t.test('a slow registry, asked by the image at another node', async () => {
    await run(h0, 'image', 'pull', image, '--to', 'name=h0')
    assertCause(await why(h4, image), 'source', 'h0')
  })

  await t.test("the delivery's rate", async () => {
    await send('rated', 12, '--rate', '4mbit', '--detach')
    await onceNamed(h1, 'rated', 'rate-limit').finally(() => run(h0, 'deliveries', 'cancel', 'rated'))
  })

  await t.test("one member's download rate, while it runs", async (c) => {
    await run(h3, 'rate', '--download', '2mbit')
    c.after(() => run(h3, 'rate', '--download', '0'))
    const sending = send('held', 12)
    const report = await onceNamed(h2, 'held', 'rate-limit', 'h3')
    assert.deepEqual([report.isRunning, report.figures['limitBytesPerSec']], [true, 2 * MBIT])
    await run(h3, 'rate', '--download', '0')
    await sending
  })

  await t.test('one slow disk', { skip: whyNoThrottle('io') }, async (c) => {
    const group = throttle('io', h2)
    group.writes(disk!, MIB / 2)
    c.after(() => group.writes(disk!, 0))
    assertCause(await sendAndAsk('stored', 2, h1), 'disk', 'h2')
  })

  await t.test('a small CPU quota', { skip: whyNoThrottle('cpu') }, async () => {
    const group = throttle('cpu', h1)
    group.cpu(30)
    await send('hashed', 8).finally(() => group.cpu(undefined))
    const report = await why(h2, 'hashed')
    assertCause(report, 'cpu', 'h1')
    assert.match(report.sentence, /quota/)
  })

  await t.test("the sender's uplink", async (c) => {
    lan.testbed('rate', 'h0', 'none', '2mbit')
    c.after(() => lan.rate(0, 'none'))
    assertCause(await sendAndAsk('uploaded', 1.25, h4), 'uplink', 'h0')
  })

  await t.test("one member's link, asked by the member", async (c) => {
    lan.rate(2, '2mbit')
    c.after(() => lan.rate(2, 'none'))
    assertCause(await sendAndAsk('downloaded', 1.25, h1, 'h2'), 'link', 'h2')
  })

  await t.test('nothing: all links are alike, and full', async (c) => {
    for (const host of HOSTS) lan.rate(host, '4mbit')
    c.after(() => HOSTS.forEach((host) => lan.rate(host, 'none')))
    assertCause(await sendAndAsk('even', 2, h3), 'nothing')
  })

  await t.test('a member with the zone of the other site', async (c) => {
    const between = (...words: string[]): string => lan.onRouter('tc', 'qdisc', ...words)
    between('add', 'dev', 'lan2', 'root', 'tbf', 'rate', '4mbit', 'burst', '16kb', 'limit', '1mb')
    c.after(() => between('del', 'dev', 'lan2', 'root'))
    await Promise.all(agents.map((agent) => run(agent, 'tags', '--set', `zone=${agent === h3 ? 'far' : 'near'}`)))
    c.after(() => Promise.all(agents.map((agent) => run(agent, 'tags', '--delete', 'zone'))))
    const report = await sendAndAsk('zoned', 1.25, h1)
    assertCause(report, 'zone', 'h4')
    assert.match(report.advice, /zone=far$/)
  })

  await t.test('loss on the way to one member', async () => {
    lan.loss(1, { percent: 20 })
    // TCP may back off for minutes at this loss, so the end is not waited for.
    await send('lossy', 8, '--detach')
    await onceNamed(h2, 'lossy', 'loss', 'h1')
  })
})

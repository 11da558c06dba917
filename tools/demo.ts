/**
 * The demonstration: one seed and 8 agents as real processes on this machine's loopback addresses, and a file that the seed delivers to all
 * of them: `npm run demo [-- PATH|URL]`.
 *
 * It orders the delivery with `polycast send`, as a person would. On loopback only the shared processor limits a node, which says little
 * about a network. So each node's uplink is limited (`--rate`): by the kernel where the machine allows that, and otherwise by the sender.
 * After a generated file, a larger one goes to one node without that limit, which shows the rate of the lanes. Last, the seed does the
 * first job again by one plain copy to each node, under the same limit.
 * However it ends, its processes are ended by their ids and its folder is removed.
 */
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import type { DeliveryEvent, DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { parseRate } from '#src/agent/operations/config/units.js'
import { ApiClient } from '#src/cli/client/api-client.js'
import { formatLinkRate } from '#src/core/lib/quantities.js'
import { Agents, mostLanes, POLYCAST, stopChild, withoutPolycast, type Agent } from './demo/agents.ts'
import { copyToEach, type PlainResult } from './demo/plain-copies.ts'
import { addressOf, IN_NEW_NAMESPACE, PrivateLan } from './demo/private-lan.ts'
import { compare, generateSource, isUrl, prepareSource, type DemoSource } from './demo/source.ts'
import { comparison, DemoView, lanesLine, report, unlimitedLine } from './demo/view.ts'

/**
 * Nine agents share this machine's cores. The generated file gets slow links, so that the links are the limit on a small machine too.
 * A user's file may be much larger, and its plain copies would take too long on them.
 */
const DEFAULT_RATE = { generated: '50mbit', given: '500mbit' }

const USAGE = `Usage: npm run demo [-- [--rate RATE] [PATH|URL]]

Starts one seed and 8 agents on this machine and delivers PATH or URL to them, or a generated file of 32 MiB.
Then sends one plain copy to each, and compares the times.
  --rate RATE  what each node may send per second, such as 100mbit or 50MiB; 0 is no limit
               (default ${DEFAULT_RATE.generated}, and ${DEFAULT_RATE.given} with a PATH or URL)
`

const AGENTS = 8
const JOIN_LIMIT_MS = 120_000
const JOIN_POLL_MS = 50
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** This variable is set when the demonstration has started itself again in a network namespace. */
const IN_NAMESPACE = 'POLYCAST_DEMO_IN_NAMESPACE'

/** How the uplinks are limited: by the kernel in `lan`, or by each sender to `senderBytesPerSec`, where 0 is no limit. */
interface Links {
  readonly lan?: PrivateLan
  readonly senderBytesPerSec: number
}

class Demo {
  readonly #links: Links
  readonly #given: string | undefined
  readonly #stop: AbortController = new AbortController()
  #agents: Agents | undefined
  #sending: ChildProcess | undefined
  #view: DemoView | undefined
  #folder: string | undefined

  constructor(links: Links, given: string | undefined) {
    this.#links = links
    this.#given = given
  }

  /** Runs to the end or to `interrupt`; gives the exit code. */
  async run(): Promise<number> {
    const stopped = new Promise<never>((_, reject) => {
      this.#stop.signal.addEventListener('abort', () => reject(this.#stop.signal.reason as Error), { once: true })
    })
    const all = this.#all()
    all.catch(() => undefined)
    try {
      return await Promise.race([all, stopped])
    } finally {
      this.#view?.clear()
      await this.#cleanUp()
    }
  }

  interrupt(reason: Error): void {
    this.#stop.abort(reason)
  }

  async #all(): Promise<number> {
    this.#folder = await mkdtemp(path.join(tmpdir(), 'polycast-demo-'))
    const source = await prepareSource(this.#given, this.#folder, AGENTS + 1)
    const { seed, nodes } = await this.#startAgents(this.#folder)
    say(`${AGENTS + 1} agents run, one of them the seed`)
    say(`the seed delivers ${source.text}\n`)
    this.#view = new DemoView(source.bytes)
    const sending = this.#send(seed, source, 'all', this.#view)
    const [delivery, lanes] = await Promise.all([sending, this.#given === undefined ? undefined : mostLanes([seed, ...nodes], sending)])
    process.stdout.write(`\n${report(delivery)}`)
    if (delivery.state !== 'done') return 3
    if (lanes !== undefined) say(lanesLine(lanes))
    let comparedCount = await compare(source, copiesOf(delivery))
    if (this.#given === undefined) {
      const second = await generateSource(this.#folder, 'second.bin')
      comparedCount += await compare(second, copiesOf(await this.#sendUnlimited(seed, second, nodes[0]!)))
    }
    const plain = await this.#sendPlainly(delivery, nodes, this.#view)
    comparedCount += await compare(source, plain.copies)
    if (source.isFile) say(`compared         ${comparedCount} files, each has the SHA-256 of its original`)
    process.stdout.write(`\n${comparison(delivery, plain)}`)
    return 0
  }

  /** Lifts the seed's limit, and delivers to one node. */
  async #sendUnlimited(seed: Agent, source: DemoSource, node: Agent): Promise<DeliveryInfo> {
    await (await ApiClient.at(seed.http)).json('PUT /v1/rates', { body: { upload: '0' } })
    const send = (): Promise<DeliveryInfo> => this.#send(seed, source, `name=${node.name}`)
    const sending = this.#links.lan?.withoutLimit(send) ?? send()
    const [delivery, lanes] = await Promise.all([sending, mostLanes([seed, node], sending)])
    if (delivery.state !== 'done') throw new Error(`the delivery to ${node.name} did not succeed.\n${report(delivery)}`)
    say(unlimitedLine(delivery))
    say(lanesLine(lanes))
    return delivery
  }

  /**
   * Repeats a delivery by one plain copy to each node. One delivered copy serves as the source, so that a URL is not downloaded again.
   * The others are removed to make room.
   */
  async #sendPlainly(delivery: DeliveryInfo, nodes: readonly Agent[], view: DemoView): Promise<PlainResult & { copies: string[] }> {
    say('\nthe same job without Polycast: the seed sends one copy to each node, all at once')
    const [source = '', ...others] = copiesOf(delivery)
    for (const copy of others) await rm(copy, { recursive: true })
    const { lan, senderBytesPerSec } = this.#links
    const receivers = nodes.map(({ name, pid }) => ({
      launcher: lan?.launcherBeside(pid) ?? [],
      dest: path.join(this.#folder!, `${name}.copy`),
    }))
    const result = await copyToEach({
      source,
      receivers,
      host: addressOf(0),
      bytesPerSec: senderBytesPerSec,
      signal: this.#stop.signal,
      onProgress: (sentBytes) => view.showPlainCopies(sentBytes),
    })
    view.clear()
    return { ...result, copies: receivers.map(({ dest }) => dest) }
  }

  async #startAgents(folder: string): Promise<{ seed: Agent; nodes: Agent[] }> {
    const { lan, senderBytesPerSec } = this.#links
    // Only Linux tells an agent the user of the others, and not across the namespaces of the private LAN. No other machine reaches them.
    const knowsUsers = lan === undefined && process.platform === 'linux'
    const flags = ['--upload-rate', String(senderBytesPerSec), ...(knowsUsers ? [] : ['--insecure'])]
    this.#agents = new Agents({ folder, flags, onDeath: (error) => this.interrupt(error) })
    const seed = await this.#agents.start('seed', addressOf(0), ['--seed'])
    const starting = Array.from({ length: AGENTS }, (_, index) =>
      this.#agents!.start(`node${index + 1}`, addressOf(index + 1), ['--join', seed.gossip], lan?.launcher(index + 1)),
    )
    const nodes = await Promise.all(starting)
    const api = await ApiClient.at(seed.http)
    for (const startedAt = performance.now(); ;) {
      const { members } = await api.json('GET /v1/members')
      const alive = members.filter((member) => member.status === 'alive').length
      if (alive > AGENTS) return { seed, nodes }
      if (performance.now() - startedAt > JOIN_LIMIT_MS) {
        throw new Error(`only ${alive} of ${AGENTS + 1} agents found each other within ${JOIN_LIMIT_MS / 1000} s.`)
      }
      await new Promise((resolve) => setTimeout(resolve, JOIN_POLL_MS))
    }
  }

  /** Runs `polycast send` against the seed; resolves with how the delivery ended. */
  async #send(seed: Agent, source: DemoSource, selector: string, view?: DemoView): Promise<DeliveryInfo> {
    const args = [POLYCAST, 'send', source.location, '--to', selector, '--name', source.name, '--json', '--api', seed.http]
    const child = spawn(process.execPath, args, { env: withoutPolycast(process.env), stdio: ['ignore', 'pipe', 'pipe'] })
    let complaint = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => (complaint += text))
    this.#sending = child
    for await (const line of createInterface({ input: child.stdout })) {
      this.#stop.signal.throwIfAborted()
      const event = JSON.parse(line) as DeliveryEvent | { event?: undefined; error: { message: string; advice: string } }
      if (event.event === undefined) throw new Error(`${event.error.message}\n  ${event.error.advice}`)
      view?.show(event)
      if (event.event === 'done' || event.event === 'error') {
        if (event.event === 'error') process.stdout.write(`\n${event.error.message}\n  ${event.error.advice}\n`)
        return event.delivery
      }
    }
    throw new Error(`polycast send ended without saying how the delivery did. ${complaint}`)
  }

  async #cleanUp(): Promise<void> {
    if (this.#sending !== undefined) await stopChild(this.#sending)
    await this.#agents?.stop()
    if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true })
  }
}

function copiesOf(delivery: DeliveryInfo): string[] {
  return delivery.members.map(({ name, receipt }) => {
    if (receipt?.path === undefined) throw new Error(`the receipt of ${name} does not say where the file is.`)
    return receipt.path
  })
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

class Interrupted extends Error {
  readonly exitCode: number

  constructor(signal: (typeof SIGNALS)[number]) {
    super(`interrupted by ${signal}; the agents are ended and their folder is removed.`)
    this.exitCode = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 }[signal]
  }
}

/** Runs the demonstration on the most realistic links that this machine allows; gives the exit code. */
async function runOnLinks(bytesPerSec: number, given: string | undefined): Promise<number> {
  const run = (links: Links, description: string): Promise<number> => {
    say(description)
    const demo = new Demo(links, given)
    for (const signal of SIGNALS) process.on(signal, () => demo.interrupt(new Interrupted(signal)))
    return demo.run()
  }
  if (bytesPerSec === 0) return run({ senderBytesPerSec: 0 }, 'there is no limit on what a node sends')
  const [lan, rate] = [new PrivateLan(bytesPerSec), formatLinkRate(bytesPerSec)]
  if (process.env[IN_NAMESPACE] !== undefined) {
    lan.up()
    return run({ lan, senderBytesPerSec: 0 }, `the kernel limits each node's uplink to ${rate}`)
  }
  const obstacle = given !== undefined && isUrl(given) ? "a URL needs this machine's own network" : lan.whyImpossible()
  if (obstacle === undefined) return restartInNamespace()
  return run(
    { senderBytesPerSec: bytesPerSec },
    `each sender limits itself to ${rate}, since the kernel cannot limit the links: ${obstacle}`,
  )
}

async function restartInNamespace(): Promise<number> {
  const [command = '', ...args] = [...IN_NEW_NAMESPACE, ...process.argv]
  const child = spawn(command, args, { env: { ...process.env, [IN_NAMESPACE]: '1' }, stdio: 'inherit' })
  for (const signal of SIGNALS) process.on(signal, () => child.kill(signal))
  await once(child, 'close')
  return child.exitCode ?? 1
}

async function main(): Promise<number> {
  let parsed, bytesPerSec
  try {
    parsed = parseArgs({ allowPositionals: true, options: { rate: { type: 'string' }, help: { type: 'boolean' } } })
    bytesPerSec = parseRate(parsed.values.rate ?? DEFAULT_RATE[parsed.positionals.length === 0 ? 'generated' : 'given'])
    if (typeof bytesPerSec === 'string') throw new Error(`--rate ${parsed.values.rate}: ${bytesPerSec}.`)
    if (parsed.positionals.length > 1) throw new Error('one PATH or URL is enough.')
  } catch (error) {
    process.stderr.write(`polycast demo: ${(error as Error).message}\n${USAGE}`)
    return 2
  }
  if (parsed.values.help === true) {
    process.stdout.write(USAGE)
    return 0
  }
  try {
    return await runOnLinks(bytesPerSec, parsed.positionals[0])
  } catch (error) {
    process.stderr.write(`\npolycast demo: ${(error as Error).message}\n`)
    return error instanceof Interrupted ? error.exitCode : 1
  }
}

process.exitCode = await main()

/** Nodes that have records and nothing else, on the fake cluster and a clock that is moved by hand. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Clock } from '../../../../system/time/clock.ts'
import { Calls } from '../../calls/member-calls.ts'
import { FakeCluster } from '../../../deliveries/contents/testing/fake-cluster.ts'
import type { FakeNode } from '../../../deliveries/contents/testing/fake-node.ts'
import { SteadyTime } from '../../../../system/time/steady-time.ts'
import { ManualClock } from '../../../../system/testing/manual-clock.ts'
import { pass } from '../../../../system/testing/test-time.ts'
import { RecordStore } from '../record-store.ts'
import { valueOf } from '../record.ts'
import { Records } from '../records.ts'

interface Running {
  readonly node: FakeNode
  readonly records: Records
  readonly calls: Calls
}

/** Nodes whose names begin with `s` are seeds. */
export class RecordBed {
  readonly cluster: FakeCluster
  readonly clock: ManualClock = new ManualClock(Date.now())
  readonly running: Map<string, Running> = new Map()
  /** By how much the clock of a node is set wrong, ms. */
  readonly clockError: Map<string, number> = new Map()
  readonly directory: string
  readonly #isSecured: boolean
  readonly #all: Records[] = []

  private constructor(directory: string, isSecured: boolean) {
    this.directory = directory
    this.#isSecured = isSecured
    this.cluster = new FakeCluster(directory)
  }

  static async open(t: { after: (clean: () => Promise<void>) => void }, names: readonly string[], isSecured = false): Promise<RecordBed> {
    const bed = new RecordBed(await mkdtemp(join(tmpdir(), 'polycast-records-')), isSecured)
    t.after(async () => {
      bed.cluster.end()
      await Promise.all(bed.#all.map((records) => records.close()))
      await rm(bed.directory, { recursive: true, force: true })
    })
    for (const name of names) await bed.start(name)
    return bed
  }

  async start(name: string, hasSeedRole: boolean = name.startsWith('s')): Promise<Records> {
    const node = await this.cluster.start(name, name.startsWith('s') ? { role: 'seed' } : {})
    if (this.#isSecured && hasSeedRole) this.cluster.seedRoles.add(name)
    const clock: Clock = {
      now: () => this.clock.now() + (this.clockError.get(name) ?? 0),
      schedule: (delayMs, callback) => this.clock.schedule(delayMs, () => void (node.isAlive && callback())),
    }
    const time = new SteadyTime(clock, { boot: 'the same', now: () => this.clock.now() })
    const calls = new Calls(node, node.membership, () => time.now())
    const log = { debug: ignore, info: ignore, warn: ignore, error: ignore }
    const records = await Records.open(this.path(name), { calls, clock, time, log, isSecured: this.#isSecured })
    this.#all.push(records)
    this.running.set(name, { node, calls, records })
    calls.answer()
    this.cluster.announce(node)
    await records.repair()
    return records
  }

  /** kill -9. The others do not know it before `cluster.setStatus`. */
  crash(name: string): void {
    this.cluster.crash(this.node(name))
    this.running.delete(name)
  }

  async loseDisk(name: string): Promise<void> {
    this.crash(name)
    await rm(this.path(name))
  }

  cut(a: string, b: string): void {
    this.cluster.cuts.add(`${this.node(a).address} ${this.node(b).address}`)
  }

  of(name: string): Records {
    return this.running.get(name)!.records
  }

  node(name: string): FakeNode {
    return this.running.get(name)!.node
  }

  path(name: string): string {
    return join(this.directory, name, 'records')
  }

  /** The running nodes that hold a subject, by name. */
  holders(subject: string): string[] {
    return [...this.running.keys()].filter((name) => this.of(name).held(subject) !== undefined).toSorted()
  }

  /** The value of a record in the log of a node, as a new process would find it. */
  async onDisk(name: string, subject: string, key: string): Promise<unknown> {
    const store = await RecordStore.open(this.path(name))
    await store.close()
    return valueOf(store.get(subject)?.get(key))
  }

  /** Lets seconds pass, and after each one waits until the nodes have stopped calling each other. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await pass(this.clock, 1000)
      await Promise.all([...this.running.values()].map(({ records }) => records.idle()))
    }
  }
}

function ignore(): void {
  // The tests look at records, not at logs.
}

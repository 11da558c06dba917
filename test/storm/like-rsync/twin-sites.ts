/** Sends one source to a member by Polycast, and to a copy of the member's directory by rsync. */
import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { rulesOf } from '#src/cli/arguments/rule-flags.js'
import { Cluster, receiptOf, type Agent } from '../../testing/cluster.ts'
import { needs } from '../../testing/shell.ts'
import { DeliveredHistory } from './delivered-history.ts'
import { NEIGHBOUR } from './random-edits.ts'
import { ruleArguments, type Flags } from './random-flags.ts'
import type { Observed } from './send-checks.ts'
import { snapshotOf } from './snapshots.ts'

export const NOBODY = 65534

/** The options of a test that uses these sites. Only root can change read-only directories, and start agents as another user. */
export const NEEDS: { skip: string | false } =
  process.getuid?.() === 0 ? needs('rsync', 'setpriv') : { skip: 'NOT TESTED: the comparison with rsync needs root' }

export interface AgentPair {
  readonly directory: string
  readonly sender: Agent
  readonly member: Agent
  readonly uid: number
}

export async function startPair(t: TestContext, uid: number): Promise<AgentPair> {
  const cluster = await Cluster.open(t)
  fs.chownSync(cluster.directory, uid, uid)
  const launcher = ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups', 'env', 'HOME=/nonexistent']
  const [sender, member] = await cluster.startAll(['sender', 'member'], () => (uid === 0 ? {} : { launcher }))
  return { directory: cluster.directory, sender: sender!, member: member!, uid }
}

/** Lets a test of the checks spoil the outcome of a send. It may change the disk, and returns the receipt. */
export type Sabotage = (receipt: Receipt, isDryRun: boolean) => Receipt

export class TwinSites {
  /** The caller makes it. */
  readonly source: string
  readonly dest: string
  readonly neighbour: string
  readonly #pair: AgentPair
  readonly #history = new DeliveredHistory()
  readonly #twin: string
  readonly #chosen: string

  /** `name` must be new to the pair. */
  constructor(pair: AgentPair, name: string) {
    const [own, members] = [join(pair.directory, name), pair.member.received(name)]
    this.#pair = pair
    this.source = join(own, 'source')
    this.#twin = join(own, 'twin')
    this.#chosen = join(own, 'chosen')
    this.dest = join(members, 'app')
    this.neighbour = join(members, NEIGHBOUR)
    for (const directory of [own, members, this.neighbour]) {
      fs.mkdirSync(directory)
      fs.chownSync(directory, pair.uid, pair.uid)
    }
    fs.writeFileSync(join(this.neighbour, 'a'), 'stays')
    fs.chownSync(join(this.neighbour, 'a'), pair.uid, pair.uid)
  }

  /** Sends by both tools, and lets `judge` look before the send becomes history. */
  async send<T>(flags: Flags, hasDryRun: boolean, judge: (seen: Observed) => T, sabotage: Sabotage = (receipt) => receipt): Promise<T> {
    const history = this.#history
    const rules = ruleArguments(flags)
    mirror(this.source, this.#chosen, rules)
    fs.mkdirSync(this.#twin, { recursive: true })
    if (fs.existsSync(this.dest)) mirror(this.dest, this.#twin, [])
    const [wanted, before, neighbourBefore] = [snapshotOf(this.#chosen), snapshotOf(this.dest), snapshotOf(this.neighbour)]
    const dryRun = hasDryRun ? { receipt: sabotage(await this.#order(flags, true), true), after: snapshotOf(this.dest) } : undefined
    const receipt = sabotage(await this.#order(flags, false), false)
    const removal = flags.replace === true ? ['--delete-excluded'] : flags.delete === true ? ['--delete'] : []
    // It fails where an excluded file is in the way, and Polycast has then refused too.
    spawnSync('rsync', ['-a', '--checksum', '--force', ...rules, ...removal, `${this.source}/`, this.#twin])
    const [after, byRsync] = [snapshotOf(this.dest), snapshotOf(this.#twin)]
    const neighbour = { before: neighbourBefore, after: snapshotOf(this.neighbour) }
    const verdict = judge({ flags, history, wanted, before, dryRun, receipt, after, byRsync, neighbour })
    if (receipt.status === 'done') history.add(wanted, before, after)
    return verdict
  }

  /** By the API, because starting the command would take most of the test's time. */
  async #order({ rules, ...placing }: Flags, dryRun: boolean): Promise<Receipt> {
    const { sender, member } = this.#pair
    const order = { selector: 'all', dest: this.dest, exclude: await rulesOf(rules), placing, dryRun }
    return receiptOf(await sender.send(this.source, order), member.name)
  }
}

/** Makes `to` an exact copy of the entries of `from` that the rules choose. */
function mirror(from: string, to: string, rules: readonly string[]): void {
  execFileSync('rsync', ['-a', '--checksum', '--modify-window=-1', '--force', '--delete-excluded', ...rules, `${from}/`, to])
}

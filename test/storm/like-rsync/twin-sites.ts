/** Sends one source to a member by Polycast, and to a copy of the member's directory by rsync. */
import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join, resolve } from 'node:path'
import type { TestContext } from 'node:test'
import type { ErrorBody } from '#src/system/errors.js'
import type { DeliveryInfo, Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { rulesOf } from '#src/cli/arguments/rule-flags.js'
import { Cluster, eventsOf, type Agent } from '../../testing/cluster.ts'
import { needs } from '../../testing/shell.ts'
import { SAFETY_CHECKS } from '../safety/safety-checks.ts'
import { obstaclesIn, protectedIn } from '../safety/scene-hazards.ts'
import { SLIP_REFUSALS, type Slip } from '../safety/slips.ts'
import type { Outcome, Visit } from '../safety/visit.ts'
import { APP, MemberSite } from './member-site.ts'
import { NEIGHBOUR } from './random-edits.ts'
import { discardsExcluded, ruleArguments, type Flags } from './random-flags.ts'
import { faultsOf } from './send-checks.ts'
import { partOf, snapshotOf, type Snapshot } from './snapshots.ts'

export const NOBODY = 65534

/** The options of a test that uses these sites. Only root can change read-only directories, and start agents as another user. */
export const NEEDS: { skip: string | false } =
  process.getuid?.() === 0 ? needs('rsync', 'setpriv') : { skip: 'NOT TESTED: the comparison with rsync needs root' }

/** The member has the tag `role=web`, and the sender `role=worker`. */
export interface AgentPair {
  readonly directory: string
  readonly sender: Agent
  readonly member: Agent
  readonly uid: number
}

/** `checkout` is another built checkout, whose program then runs. */
export async function startPair(t: TestContext, uid: number, checkout?: string): Promise<AgentPair> {
  const cluster = await Cluster.open(t, checkout && resolve(checkout, 'dist/bundle/polycast.cjs'))
  fs.chownSync(cluster.directory, uid, uid)
  // Below a closed directory no file could become readable by more users.
  fs.chmodSync(cluster.directory, 0o755)
  const launcher = ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups', 'env', 'HOME=/nonexistent']
  const [sender, member] = await cluster.startAll(['sender', 'member'], (name) => ({
    flags: ['--tag', name === 'member' ? 'role=web' : 'role=worker'],
    ...(uid !== 0 && { launcher }),
  }))
  return { directory: cluster.directory, sender: sender!, member: member!, uid }
}

export interface Send {
  readonly flags: Flags
  readonly hasDryRun: boolean
  /** By default the site's own source. */
  readonly source?: string
  /** By default only the member is selected. */
  readonly receivers?: { readonly words: readonly string[]; readonly includesSender: boolean; readonly isMistyped?: boolean }
  /** The command is typed so, and `flags` are what the operator meant. */
  readonly slip?: Slip
}

/** The end of an order or a command. */
export interface Answer {
  readonly exitCode: number
  readonly error: Pick<ErrorBody, 'code' | 'message'> | undefined
  readonly receipts: readonly Receipt[]
}

/** Lets a test of the checks spoil the outcome of a send. It may change the disk, and returns the answer. */
export type Sabotage = (answer: Answer, isDryRun: boolean) => Answer

export interface Verdict {
  /** Each begins with the name of its check and a colon. */
  readonly faults: readonly string[]
  /** The codes of the refusals, and their messages. */
  readonly refusals: ReadonlyMap<string, string>
  /** The paths at which the member has refused a change of type, or a change in a directory that it has protected. */
  readonly obstacles: readonly string[]
}

export class TwinSites {
  /** The caller makes it. */
  readonly source: string
  readonly member: MemberSite
  readonly #sender: MemberSite
  readonly #pair: AgentPair
  readonly #name: string
  /** The folder of the sources, and of rsync's copies. */
  readonly #own: string

  /** `name` must be new to the pair. */
  constructor(pair: AgentPair, name: string) {
    this.#pair = pair
    this.#name = name
    this.#own = join(pair.directory, name)
    this.source = join(this.#own, APP)
    fs.mkdirSync(this.#own)
    this.member = new MemberSite(pair.member, name, pair.uid)
    this.#sender = new MemberSite(pair.sender, name, pair.uid)
  }

  /** Sends by both tools, and judges the result. A mistyped command is not compared with rsync, which would read it in its own way. */
  async send(send: Send, sabotage: Sabotage = (answer) => answer): Promise<Verdict> {
    const { flags, source = this.source, receivers, slip } = send
    const isMistyped = slip !== undefined || receivers?.isMistyped === true
    const chosen = join(this.#own, 'chosen')
    mirror(source, chosen, ruleArguments(flags))
    const wanted = snapshotOf(chosen)
    const byRsync = isMistyped ? undefined : this.#byRsync(source, flags)
    const sites = [this.member, this.#sender]
    const situations = sites.map((site) => site.situation(source, wanted, flags, slip?.isDeleting === true))
    const give = async (isDryRun: boolean): Promise<Answer> =>
      sabotage(await (isMistyped ? this.#command(send, isDryRun) : this.#order(send, isDryRun)), isDryRun)
    const dryRun = send.hasDryRun ? { answer: await give(true), after: partOf(this.member.look(), APP) } : undefined
    const answer = await give(false)

    const verdict = { faults: [] as string[], refusals: new Map<string, string>(), obstacles: [] as string[] }
    for (const [index, site] of sites.entries()) {
      const { history } = site
      const [situation, disk, receipt] = [situations[index]!, site.look(), receiptIn(answer, site)]
      const [before, after] = [partOf(situation.before, APP), partOf(disk, APP)]
      // The member may have changed all files of the other source, and only the list then tells of it.
      const followsOther = (history.source ?? source) !== source && flags.delete !== true
      const closed = this.#pair.uid === 0 ? [] : protectedIn(situation)
      const visit: Visit = {
        ...situation,
        ...outcomeOf(answer, site),
        isMeant: site === this.member || receivers?.includesSender === true,
        after: disk,
        rescued: site.rescued(),
        dryRun: dryRun && outcomeOf(dryRun.answer, site),
        causes: [
          ...(isMistyped ? SLIP_REFUSALS : []),
          ...(followsOther ? ['other-source'] : []),
          ...(closed.length > 0 ? ['dest-not-writable'] : []),
        ],
      }
      for (const [name, check] of Object.entries(SAFETY_CHECKS))
        for (const what of check(visit)) verdict.faults.push(`${name}: ${site.name}: ${what}`)
      if (visit.refusal !== undefined) verdict.refusals.set(visit.refusal, (receipt?.error ?? answer.error)!.message)
      if (site === this.member && visit.refusal === 'dest-not-writable') verdict.obstacles.push(...obstaclesIn(situation), ...closed)
      if (site === this.member && byRsync !== undefined) {
        const neighbour = { before: partOf(situation.before, NEIGHBOUR), after: partOf(disk, NEIGHBOUR) }
        const foretold = dryRun && { receipt: receiptIn(dryRun.answer, site), after: dryRun.after }
        const faults = faultsOf({ flags, history, wanted, before, dryRun: foretold, receipt, after, byRsync, neighbour })
        verdict.faults.push(...faults.map(({ kind, about }) => `${kind}: ${about}`))
      }
      if (receipt?.status === 'done') history.add(source, wanted, before, after)
    }
    return verdict
  }

  /** The member's destination, as rsync would leave it. */
  #byRsync(source: string, flags: Flags): Snapshot {
    const twin = join(this.#own, 'twin')
    fs.mkdirSync(twin, { recursive: true })
    if (fs.existsSync(this.member.dest)) mirror(this.member.dest, twin, [])
    const removal = discardsExcluded(flags) ? ['--delete-excluded'] : flags.delete === true || flags.replace === true ? ['--delete'] : []
    // It fails where an excluded file is in the way, and Polycast has then refused too.
    spawnSync('rsync', ['-a', '--checksum', '--force', ...ruleArguments(flags), ...removal, `${source}/`, twin])
    return snapshotOf(twin)
  }

  /** By the API, because starting the command would take most of the test's time. */
  async #order({ flags: { rules, allow, ...placing }, source = this.source, receivers }: Send, dryRun: boolean): Promise<Answer> {
    const selector = receivers?.words[1] ?? 'role=web'
    const order = { source, selector, dest: `${this.#name}/${APP}`, exclude: await rulesOf(rules), placing, allow, dryRun }
    type Reply = Partial<DeliveryInfo> & { readonly delivery?: DeliveryInfo }
    const { error, delivery, members = delivery?.members } = await this.#pair.sender.api<Reply>('POST', '/v1/deliveries?reply=end', order)
    return { exitCode: Number(error !== undefined), error, receipts: members?.flatMap(({ receipt }) => receipt ?? []) ?? [] }
  }

  async #command({ receivers, slip }: Send, isDryRun: boolean): Promise<Answer> {
    const fileWith = (text: string): string => {
      fs.writeFileSync(join(this.#own, 'list'), text)
      return join(this.#own, 'list')
    }
    const wish = { source: this.source, dest: `${this.#name}/${APP}`, fileWith }
    const words = [...(slip?.words(wish) ?? [wish.source, '--dest', wish.dest]), ...(receivers?.words ?? ['--to', 'role=web'])]
    const result = await this.#pair.sender.cli('send', ...words, '--json', ...(isDryRun ? ['--dry-run'] : []))
    const events = eventsOf(result)
    const last = events.at(-1)
    const receipts = events.flatMap((one) => (one.event === 'receipt' ? one.receipt : []))
    return { exitCode: result.code!, error: last !== undefined && 'error' in last ? last.error : undefined, receipts }
  }
}

function receiptIn({ receipts }: Answer, { name }: MemberSite): Receipt | undefined {
  return receipts.find(({ member }) => member === name)
}

function outcomeOf(answer: Answer, site: MemberSite): Outcome {
  return { exitCode: answer.exitCode, refusal: (answer.receipts.length === 0 ? answer : receiptIn(answer, site))?.error?.code }
}

/** Makes `to` an exact copy of the entries of `from` that the rules choose. */
function mirror(from: string, to: string, rules: readonly string[]): void {
  execFileSync('rsync', ['-a', '--checksum', '--modify-window=-1', '--force', '--delete-excluded', ...rules, `${from}/`, to])
}

/** Shows a delivery on the command line: a redrawn line per member on a terminal, a line per receipt, and a summary at the end. */
import { stripVTControlCharacters } from 'node:util'
import { differenceSentences } from '../../core/lib/difference-terms.ts'
import type { DeliveryEvent, DeliveryInfo, DeliveryMember, Receipt, RolloutInfo } from '../../agent/deliveries/orders/delivery-info.ts'
import type { SshDelivery } from '../../ssh/operator/sending/ssh-events.ts'
import type { Context } from '../client/context.ts'
import { explain } from '../client/failure.ts'
import { compressedText, count, formatBytes, formatDuration, formatRate, formatTime, printable } from '../terminal/formatting.ts'
import { bar, percent } from '../terminal/live-lines.ts'
import { namesText } from '../terminal/outcome-view.ts'
import { YieldingView } from '../terminal/yielding-view.ts'
import { hazardAdvice } from './hazard-advice.ts'
import { MemberPace } from './member-pace.ts'
import { pathLines, previewSummary } from './preview-view.ts'

const STATE_WORDS: Partial<Record<DeliveryMember['state'], string>> = {
  waiting: 'not reached yet',
  ready: 'waiting for its turn',
  switching: 'switching',
}

const WAY_WORDS = { direct: '; direct', relay: '; relayed', both: '; direct and relayed' } as const

/** A function that shows the events of one delivery. */
export function viewOf(context: Context): (event: DeliveryEvent) => void {
  const view = new DeliveryView(context)
  return (event) => view.show(event)
}

/** The view of one delivery. */
export class DeliveryView {
  readonly #context: Context
  readonly #members = new Map<string, DeliveryMember>()
  readonly #paces = new Map<string, MemberPace>()
  /** The last line of each member's hooks that was shown while they ran. */
  readonly #lastOutput = new Map<string, string>()
  readonly #yielding: YieldingView
  #receiptLine: ReturnType<typeof receiptLines>
  /** The last lines about batches and notices, so that each is printed once. */
  #rolloutLine = ''
  #noticeLine = ''
  #totalBytes: number | undefined
  #sentBytes = 0

  constructor(context: Context) {
    this.#context = context
    this.#yielding = new YieldingView((text) => context.note(text))
    this.#receiptLine = receiptLines(context.isVerbose)
  }

  /** Shows an event. */
  show(event: DeliveryEvent): void {
    if (this.#context.isJson) {
      this.#context.printJson(event)
      return
    }
    switch (event.event) {
      case 'started':
        this.#take(event.delivery)
        break
      case 'progress':
        this.#totalBytes = event.totalBytes ?? this.#totalBytes
        this.#sentBytes = event.sentBytes
        this.#tellNews(event)
        if (event.output !== undefined) this.#tellOutput(event.output.member, event.output.lines)
        for (const member of event.members) {
          const { windowAt: toldAt, ...known } = this.#members.get(member.name) ?? { windowAt: undefined }
          if (member.windowAt !== undefined && member.windowAt !== toldAt) this.#context.print(readyLine(member))
          this.#members.set(member.name, { ...known, ...member })
          this.#paceOf(member.name).note(member.haveBytes, performance.now())
        }
        break
      case 'receipt': {
        const { member, totalBytes, status } = event.receipt
        const haveBytes = status === 'done' ? totalBytes : (this.#members.get(member)?.haveBytes ?? 0)
        this.#members.set(member, { name: member, state: 'ended', haveBytes, receipt: event.receipt })
        this.#context.print(this.#receiptLine(event.receipt, this.#lastOutput.get(member)))
        break
      }
      case 'done':
        this.#tellLateReceipts(event.delivery)
        this.#tellNews(event.delivery)
        this.#context.note(warningLines(event.delivery))
        this.#context.print(summary(event.delivery, this.#context.isVerbose))
        return
      case 'error':
        this.#tellLateReceipts(event.delivery)
        if (this.#context.isOverSsh) this.#context.print(unfinishedLines(event.delivery))
        this.#context.note(warningLines(event.delivery))
        this.#context.print(summary(event.delivery, this.#context.isVerbose))
        this.#context.note(explain(this.#context.advised({ error: event.error }).error) + hazardAdvice(event.delivery))
        return
    }
    this.#context.live.draw(() => this.#lines())
  }

  #take(delivery: DeliveryInfo): void {
    this.#totalBytes = delivery.totalBytes
    this.#sentBytes = delivery.sentBytes
    this.#receiptLine = receiptLines(this.#context.isVerbose, delivery, this.#context.isOverSsh ? Infinity : undefined)
    this.#tellNews(delivery)
    for (const member of delivery.members) {
      this.#members.set(member.name, member)
      if (member.windowAt !== undefined) this.#context.print(readyLine(member))
    }
  }

  /** Prints the receipts that have changed since they were printed, so that the summary agrees with the lines above it. */
  #tellLateReceipts({ members }: DeliveryInfo): void {
    for (const { name, receipt } of members) {
      const printed = this.#members.get(name)?.receipt
      if (receipt !== undefined && printed !== undefined && printed.status !== receipt.status)
        this.#context.print(this.#receiptLine(receipt, this.#lastOutput.get(name)))
    }
  }

  #tellOutput(member: string, lines: readonly string[]): void {
    this.#context.note(outputLines(`${printable(member)} |`, lines))
    if (lines.length > 0) this.#lastOutput.set(member, lines.at(-1)!)
  }

  #tellNews({ rollout, notice, yielding }: Pick<DeliveryInfo, 'rollout' | 'notice' | 'yielding'>): void {
    this.#yielding.take(yielding)
    // Only a pause by the operator gets a line. Batches pass too fast to be reported, and the receipts show them anyway.
    const paused = rollout?.pausedBy === 'operator' ? `polycast: ${rolloutLine(rollout)}` : ''
    // A slow delivery may stall repeatedly for the same cause, so the last notice is remembered and not printed again.
    const said = noticeLine(notice) || this.#noticeLine
    this.#context.note((paused === this.#rolloutLine ? '' : paused) + (said === this.#noticeLine ? '' : said))
    this.#rolloutLine = paused
    this.#noticeLine = said
  }

  #paceOf(name: string): MemberPace {
    const known = this.#paces.get(name) ?? new MemberPace()
    this.#paces.set(name, known)
    return known
  }

  /** The lines of the members without a receipt. Those furthest behind come first, because the user waits for them. */
  #lines(): string[] {
    const open = [...this.#members.values()].filter((member) => member.receipt === undefined)
    const width = Math.max(...open.map((member) => member.name.length), 0)
    const done = this.#members.size - open.length
    const total = this.#totalBytes
    const lines = open
      .toSorted((a, b) => a.haveBytes - b.haveBytes || (a.name < b.name ? -1 : 1))
      .map((member) => {
        const what =
          (member.windowAt === undefined ? STATE_WORDS[member.state] : 'waiting for its window') ??
          `${formatBytes(member.haveBytes)}${this.#paceOf(member.name).text(total, performance.now())}`
        return `  ${printable(member.name).padEnd(width)}  ${bar(member.haveBytes, total)} ${percent(member.haveBytes, total)}  ${what}`
      })
    return [
      `${done} of ${count(this.#members.size, 'member')} ended, ${formatBytes(this.#sentBytes)} sent from here`,
      ...this.#yielding.lines,
      ...lines,
    ]
  }
}

/** How many failures with the same code are explained in full. Later ones show only the code. */
const MAX_EXPLAINED = 3

/**
 * Returns a function that formats a receipt as a line. Over ssh, every failure is explained in full, because no later command can show it.
 * The function's `lastShown` is the last line of the member's hooks that was shown while they ran.
 */
export function receiptLines(
  isVerbose: boolean,
  { undoes }: Pick<DeliveryInfo, 'undoes'> = {},
  maxExplained: number = MAX_EXPLAINED,
): (receipt: Receipt, lastShown?: string) => string {
  const counts = new Map<string, number>()
  return (receipt, lastShown) => {
    // The summary of a dry run shows its members in groups.
    if (receipt.preview !== undefined && receipt.status === 'done') return ''
    const { code = '' } = receipt.error ?? {}
    const before = counts.get(code) ?? 0
    counts.set(code, before + 1)
    const isExplained = isVerbose || before < maxExplained
    const line = undoes !== undefined && receipt.status === 'done' ? undoLine(receipt) : receiptLine(receipt, isExplained)
    const hooks = isVerbose || (isExplained && receipt.status !== 'done') ? hookLines(receipt, lastShown) : ''
    return line + leftLines(receipt) + warnedLines(receipt) + hooks
  }
}

/** The line of a member that waits for its window. The time is this machine's local time. */
export function readyLine({ name, windowAt = 0 }: Pick<DeliveryMember, 'name' | 'windowAt'>): string {
  return `${printable(name)}: ready  waits for its window until ${formatTime(windowAt)}\n`
}

/** The members without a receipt, as after a pause. Over ssh no later command can name them. */
function unfinishedLines({ members }: DeliveryInfo): string {
  const open = members.filter(({ receipt }) => receipt === undefined)
  return open.map(({ name, state }) => `${printable(name)}: unfinished  ${STATE_WORDS[state] ?? 'still receiving'}\n`).join('')
}

function undoLine(receipt: Receipt): string {
  const { member, path, previousPath, totalBytes, files } = receipt
  const what = previousPath !== undefined && previousPath !== path ? 'switched back' : totalBytes > 0 ? 'delivered' : 'unchanged'
  const written = totalBytes > 0 && files !== undefined && files.unchanged > 0 ? files.written : 0
  const repaired = written > 0 ? `  ${count(written, 'file')} repaired` : ''
  return `${printable(member)}: done  ${what}${path === undefined ? '' : `  ${printable(path)}`}${repaired}${releaseText(receipt)}\n`
}

function releaseText({ differingFiles, switchedBy }: Receipt): string {
  const differs = differingFiles === undefined ? '' : `  differs from the release: ${count(differingFiles, 'file')} changed or missing`
  return `${switchedBy === undefined ? '' : `  switched by ${printable(switchedBy)}`}${differs}`
}

function warnedLines({ files }: Receipt): string {
  const { opened, rescued, warnings = [] } = files ?? {}
  const saved = rescued === undefined ? [] : [`${count(rescued.count, 'file')} made or edited there rescued to ${rescued.folder}`]
  const lines = [...saved, ...warnings].map((line) => `  ${printable(line)}\n`).join('')
  if (opened === undefined) return lines
  const head = `  ${opened.count} ${opened.count === 1 ? 'path is' : 'paths are'} now readable by more users; --mode sets other permissions:\n`
  return lines + head + pathLines('opened', { paths: opened.paths.slice(0, MAX_LEFT_SHOWN), count: opened.count })
}

/** The most paths of a list that are shown for one member. */
const MAX_LEFT_SHOWN = 5

function leftLines({ files }: Receipt): string {
  if (files?.left === undefined) return ''
  const { paths, count: all } = files.left
  const head = `  the new version is in place, but ${count(all, 'old file')} could not be removed:\n`
  return head + pathLines('left', { paths: paths.slice(0, MAX_LEFT_SHOWN), count: all })
}

/** Formats the output of a receipt's hooks as indented lines, unless it was shown to its end while they ran. */
function hookLines({ beforeHook, onceHook, hook, rollbackHook }: Receipt, lastShown: string | undefined): string {
  const results = [beforeHook, onceHook, hook, rollbackHook].flatMap((result) => result ?? [])
  const linesOf = ({ output }: { output: string }): string[] => output.split(/[\r\n]/).filter((line) => line.trim() !== '')
  if (lastShown !== undefined && results.flatMap(linesOf).at(-1)?.endsWith(lastShown) === true) return ''
  return outputLines('    |', results.filter((result) => result !== rollbackHook || result.problem !== undefined).flatMap(linesOf))
}

/** Colours and other escape sequences are dropped, because they would reach into the lines of other members. */
function outputLines(prefix: string, lines: readonly string[]): string {
  const plain = lines.map((line) => stripVTControlCharacters(line)).filter((line) => line.trim() !== '')
  return plain.map((line) => `${prefix} ${printable(line.replaceAll('\t', '  '))}\n`).join('')
}

export function rolloutLine(rollout: RolloutInfo | undefined): string {
  if (rollout === undefined) return ''
  const paused = rollout.pausedBy === undefined ? '' : '; paused until polycast deliveries resume'
  return `batches of ${printable(rollout.batches.join(', '))}: ${rollout.begun} begun${paused}\n`
}

export function noticeLine(notice: string | undefined): string {
  return notice === undefined ? '' : `polycast: ${printable(notice)}\n`
}

function receiptLine(receipt: Receipt, isExplained: boolean): string {
  const { status, totalBytes, receivedBytes, reusedBytes, durationMs, difference } = receipt
  const member = printable(receipt.member)
  if (status === 'done' && receipt.version !== undefined) return `${member}: done  runs ${printable(receipt.version)}\n`
  if (status === 'done') {
    const rate = receivedBytes > 0 && difference === undefined ? `, ${formatRate(receivedBytes, durationMs)}` : ''
    const reused = reusedBytes > 0 ? ', the rest was there' : ''
    const path = receipt.path === undefined ? '' : `  ${printable(receipt.path)}`
    const loaded = receipt.engine === undefined ? '' : `  loaded into ${printable(receipt.engine)}`
    const moved = `${formatBytes(receivedBytes)} received${difference === undefined ? compressedText(receivedBytes, receipt.wireBytes) : ' with a difference'}${reused}${rate}`
    return `${member}: done  ${formatBytes(totalBytes)} in ${formatDuration(durationMs)} (${moved})${path}${loaded}${filesText(receipt)}${releaseText(receipt)}\n`
  }
  const { error } = receipt
  const reason = error === undefined ? '' : `  ${error.code}${isExplained ? `: ${printable(error.message)}` : ''}`
  return `${member}: ${status}${reason}\n`
}

/** Counts the files that a user of the machine may miss: removed ones, and locally changed ones that were replaced. */
function filesText({ files, path, previousPath }: Receipt): string {
  const { written = 0, removed = 0, changedHere = 0, found = 0, writtenBy } = files ?? {}
  if (written > 0 && previousPath !== undefined && previousPath === path)
    return `  ${count(written, 'file')} of the running release repaired`
  const parts = [
    ...(writtenBy !== undefined ? [`written by ${printable(writtenBy)}`] : written === 0 && found > 0 ? ['found in place'] : []),
    ...(changedHere > 0 ? [`${count(changedHere, 'file')} changed there replaced`] : []),
    ...(removed > 0 ? [`${count(removed, 'file')} removed`] : []),
  ]
  return parts.length === 0 ? '' : `  ${parts.join(', ')}`
}

/** The warnings of a delivery, such as parts of its source that were left out, one per line. */
export function warningLines({ warnings = [] }: DeliveryInfo): string {
  return warnings.map((warning) => `polycast: ${printable(warning)}\n`).join('')
}

/** A delivery's state for a person. The API calls a forgotten order `cancelled`, although nobody may have cancelled it. */
export function stateText({ state, error, isDryRun, lapse }: DeliveryInfo): string {
  if (state === 'standing' && lapse !== undefined) return 'lapsed'
  if (isDryRun === true) return state === 'done' ? 'dry run' : `dry run, ${state}`
  return state === 'cancelled' && error?.code === 'delivery-forgotten' ? 'forgotten' : state
}

/** How a standing order gets a new signature. */
export const RENEWAL = 'to renew an order, send it again with --standing and the same --to and --dest, on a seed or with a valid token'

/** Says whether, and for how long, members that join later get a standing order. */
function standingLines({ id, state, validUntil, lapse }: DeliveryInfo): string {
  const cancel = `polycast deliveries cancel ${id}`
  if (lapse !== undefined) return `members that join later do not get it: ${printable(lapse)}\n${RENEWAL}; to end it: ${cancel}\n`
  if (state !== 'standing') return ''
  if (validUntil === undefined) return `members that join later get it too, until: ${cancel}\n`
  return `members that join later get it too, until its signature ends on ${formatTime(validUntil)}; send it again before then, or end it: ${cancel}\n`
}

/** Names the machines that lack the content because they are off, where that is no failure. */
function offLines({ owed, skipped }: DeliveryInfo): string {
  if (owed !== undefined) return `owed to machines that are off, which get it when they return: ${namesText(owed)}\n`
  return skipped === undefined ? '' : `left out, because they are off: ${namesText(skipped)}\n`
}

/** The machine at which the order was given may be selected, and not be set up as a receiver. */
function ownFailureLine({ origin, members, undoes, isImage, images }: DeliveryInfo): string {
  const { code = '' } = members.find(({ name }) => name === origin)?.receipt?.error ?? {}
  const isUnfit = (code.startsWith('dest-') || code === 'hook-unknown') && (undoes ?? isImage ?? images) === undefined
  return isUnfit ? `the order was given at ${printable(origin!)}; --no-here leaves that machine out\n` : ''
}

/** If compression has saved bytes, returns a line with the total that crossed all links. */
function wireLine({ members }: DeliveryInfo): string {
  let [plain, wire] = [0, 0]
  for (const { receipt } of members) {
    plain += receipt?.receivedBytes ?? 0
    wire += receipt?.wireBytes ?? receipt?.receivedBytes ?? 0
  }
  const isSmaller = wire < plain && formatBytes(wire) !== formatBytes(plain)
  return isSmaller ? `${formatBytes(wire)} crossed the links, compressed from ${formatBytes(plain)}\n` : ''
}

/** The reasons that a summary gives only with `--verbose`: chunks were simply the quicker way. */
const USUAL_REASONS: ReadonlySet<string> = new Set(['quick-link', 'small-change'])

function differenceLines({ members }: DeliveryInfo, isVerbose: boolean): string {
  const receipts = members.flatMap(({ receipt }) => (receipt?.status === 'done' ? receipt : []))
  const shown = isVerbose ? receipts : receipts.filter(({ noDifference = '' }) => !USUAL_REASONS.has(noDifference))
  return differenceSentences(shown)
    .map((sentence) => `${printable(sentence)}\n`)
    .join('')
}

/** The end of a delivery in a line or two. */
export function summary(delivery: SshDelivery, isVerbose: boolean): string {
  const { totalBytes = 0, sentBytes, createdAt, endedAt } = delivery
  const owed = new Set(delivery.owed)
  const members = delivery.members.filter(({ name }) => !owed.has(name))
  const done = members.filter((member) => member.receipt?.status === 'done').length
  const time = endedAt === undefined ? '' : ` in ${formatDuration(endedAt - createdAt)}`
  const wire = wireLine(delivery)
  const sent = sentBytes > 0 ? `; ${formatBytes(sentBytes)} sent from here${wire === '' ? '' : ', before compression'}` : ''
  const content = delivery.contentId === undefined ? '' : `content ${delivery.contentId}\n`
  const ids = isVerbose ? `delivery ${delivery.id}\n${content}` : ''
  if (delivery.isDryRun === true) return `${previewSummary(delivery)}${offLines(delivery)}${ids}`
  const untidy = members.filter(({ receipt }) => receipt?.files?.left !== undefined).map(({ name }) => name)
  const opened = members.filter(({ receipt }) => receipt?.files?.opened !== undefined).map(({ name }) => name)
  const notes =
    (untidy.length === 0 ? '' : `old files could not be removed on ${namesText(untidy)}\n`) +
    (opened.length === 0 ? '' : `files have become readable by more users on ${namesText(opened)}\n`) +
    ownFailureLine(delivery) +
    offLines(delivery) +
    standingLines(delivery)
  if (delivery.undoes !== undefined) {
    const target = delivery.returnsTo === undefined ? '' : `; the release is ${printable(`${delivery.returnsTo} (${delivery.name})`)}`
    return `${printable(delivery.undoes)} is rolled back on ${done} of ${count(members.length, 'member')}${time}${target}\n${notes}${ids}`
  }
  const way = delivery.sshWay === undefined ? '' : WAY_WORDS[delivery.sshWay]
  // When no member has the content, "8 MiB in 1 s" would read like a finished transfer.
  const size = formatBytes(totalBytes) + (done === 0 && endedAt !== undefined ? ', ended' : '')
  return `${wire}${differenceLines(delivery, isVerbose)}${done} of ${count(members.length, 'member')} ${members.length === 1 ? 'has' : 'have'} ${printable(delivery.name)}: ${size}${time}${sent}${way}\n${notes}${ids}`
}

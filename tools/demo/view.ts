/** The output of the demonstration: progress by node while it runs, and a summary at the end. */
import type { DeliveryEvent, DeliveryInfo, Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import { formatBytes, formatDuration, formatRate, formatTable, printable } from '#src/cli/terminal/formatting.js'
import { bar, LiveLines, percent } from '#src/cli/terminal/live-lines.js'
import type { PlainResult } from './plain-copies.ts'

/** Between two lines of progress where there is no terminal. */
const PLAIN_EVERY_MS = 2000

export class DemoView {
  readonly #live: LiveLines = new LiveLines(process.stdout)
  readonly #members: Map<string, { haveBytes: number; isDone: boolean }> = new Map()
  #totalBytes: number | undefined
  #startedAt = 0
  #sentBytes = 0
  #plainAt = 0

  /** `expectedBytes`: the content's size as far as it is known before its end is read. */
  constructor(expectedBytes: number | undefined) {
    this.#totalBytes = expectedBytes
  }

  show(event: DeliveryEvent): void {
    switch (event.event) {
      case 'started':
        this.#startedAt = performance.now()
        this.#totalBytes = event.delivery.totalBytes ?? this.#totalBytes
        for (const { name, haveBytes } of event.delivery.members) this.#members.set(name, { haveBytes, isDone: false })
        break
      case 'progress':
        this.#totalBytes = event.totalBytes ?? this.#totalBytes
        this.#sentBytes = event.sentBytes
        for (const { name, haveBytes } of event.members) {
          this.#members.set(name, { haveBytes, isDone: this.#members.get(name)?.isDone === true })
        }
        break
      case 'receipt':
        this.#members.set(event.receipt.member, { haveBytes: event.receipt.totalBytes, isDone: true })
        break
      case 'done':
      case 'error':
        this.#live.clear()
        return
    }
    if (process.stdout.isTTY) this.#live.draw(() => this.#lines())
    else this.#plainLine()
  }

  /** On a terminal, shows how far the plain copies to all nodes are. */
  showPlainCopies(sentBytes: number): void {
    const allBytes = (this.#totalBytes ?? 0) * this.#members.size
    this.#live.draw(() => [
      `  ${bar(sentBytes, allBytes, 30)} ${percent(sentBytes, allBytes)}  the seed has sent ${formatBytes(sentBytes)}`,
    ])
  }

  /** Takes the redrawn lines away. */
  clear(): void {
    this.#live.clear()
  }

  #lines(): string[] {
    const lines = this.#sorted().map(([name, { haveBytes, isDone }]) => {
      const what = isDone ? 'receipt' : formatBytes(haveBytes)
      return `  ${printable(name)}  ${bar(haveBytes, this.#totalBytes, 30)} ${percent(haveBytes, this.#totalBytes)}  ${what}`
    })
    return [...lines, `  the seed has sent ${formatBytes(this.#sentBytes)}`]
  }

  #plainLine(): void {
    const elapsed = performance.now() - this.#startedAt
    if (elapsed - this.#plainAt < PLAIN_EVERY_MS) return
    this.#plainAt = elapsed
    const total = this.#totalBytes
    const nodes = this.#sorted().map(([name, { haveBytes }]) => {
      return `${printable(name)} ${total === undefined ? formatBytes(haveBytes) : percent(haveBytes, total).trim()}`
    })
    process.stdout.write(`  ${formatDuration(elapsed)}: ${nodes.join(', ')}\n`)
  }

  #sorted(): [string, { haveBytes: number; isDone: boolean }][] {
    return [...this.#members].toSorted(([a], [b]) => (a < b ? -1 : 1))
  }
}

/** The receipts as a table. */
export function report(delivery: DeliveryInfo): string {
  const receipts = delivery.members.flatMap(({ receipt }) => receipt ?? []).toSorted((a, b) => (a.member < b.member ? -1 : 1))
  const rows = receipts.map((receipt) => [receipt.member, outcome(receipt), ...figures(receipt, delivery)])
  return `${formatTable(['node', 'receipt', '>received', '>time', '>rate'], rows)}\n`
}

/** The time and the seed's upload of a finished delivery, beside those of the plain copies. */
export function comparison(delivery: DeliveryInfo, plain: PlainResult): string {
  const { totalBytes = 0, createdAt, members } = delivery
  const row = (way: string, ms: number, sentBytes: number): string[] => {
    return [way, formatDuration(ms), formatBytes(sentBytes), totalBytes === 0 ? '' : (sentBytes / totalBytes).toFixed(2)]
  }
  const lastAt = Math.max(...members.map(({ receipt }) => receipt!.at))
  const rows = [row('Polycast', lastAt - createdAt, delivery.sentBytes), row('one copy to each', plain.ms, plain.sentBytes)]
  return formatTable(['measured', '>all had it in', '>the seed sent', '>copies'], rows)
}

/** The lanes of the seed, and of each other node. */
export function lanesLine([ofSeed = 0, ...ofNodes]: readonly number[]): string {
  const [least, most] = [Math.min(...ofNodes), Math.max(...ofNodes)]
  if (ofSeed + most === 0)
    return 'lanes            none: they are for contents of 128 MiB and more, at 200 Mbit/s and more, with cores to spare'
  const each = least === most ? most : `${least} to ${most}`
  return `lanes            ${ofSeed} on the seed, ${each} on each receiver: threads that carry the bytes side by side`
}

/** The time and the rate of a delivery to one node. */
export function unlimitedLine({ totalBytes = 0, createdAt, members }: DeliveryInfo): string {
  const ms = members[0]!.receipt!.at - createdAt
  return `without a limit  ${formatDuration(ms)} for another ${formatBytes(totalBytes)} to one node, ${formatRate(totalBytes, ms)}`
}

function outcome({ status, error }: Receipt): string {
  return error === undefined ? status : `${status}, ${error.code}: ${error.message}`
}

function figures(receipt: Receipt, { createdAt }: DeliveryInfo): string[] {
  const ms = receipt.at - createdAt
  const received = formatBytes(receipt.receivedBytes)
  return receipt.status === 'done' ? [received, formatDuration(ms), formatRate(receipt.totalBytes, ms)] : [received, '', '']
}

/**
 * Drives the choice between swarm and multicast (core/multicast/choice) for one content. It samples the origin's links and a panel of the
 * receivers while enough of them lack the content, and shares its findings with the node's other contents.
 *
 * The panel is asked for its progress, because the announcements of a slow swarm are seconds apart.
 */
import { choiceText } from '../../../../core/multicast/choice/choice-words.ts'
import type { ProgressReport } from '../../../../core/multicast/choice/progress-report.ts'
import { lowerMedian, type WaySample } from '../../../../core/multicast/choice/rate-window.ts'
import { WayChoice, type Choice } from '../../../../core/multicast/choice/way-choice.ts'
import type { OriginHost } from './multicast-hosts.ts'

/** The origin's own part of a sample. */
type OriginSample = Omit<WaySample, 'receivers' | 'panel' | 'haveBytes' | 'areReportsFresh' | 'areReceiversBusy'>

export interface ChooserHost extends OriginHost {
  /** The bytes of each receiver that a session could serve, by name; empty if they are too few for one. */
  receivers(): ReadonlyMap<string, number>
  sample(): OriginSample
  /** The way has changed. */
  switched(): void
}

/** The time between two samples is a tenth of the time on the present way, within these bounds, ms. */
const MIN_SAMPLE_MS = 40
const MAX_SAMPLE_MS = 400
const PANEL_SIZE = 15
/** The panel is asked when the origin has sent `ASK_BYTES` more, within these bounds, ms. So a slow link carries few questions. */
const MIN_ASK_MS = 100
const MAX_ASK_MS = 2000
const ASK_BYTES = 128 * 1024

export class WayChooser {
  readonly #host: ChooserHost
  readonly #rule: WayChoice = new WayChoice()
  /** The panel, with each member's last report, and the number of receivers that it was drawn from. */
  #panel: Map<string, ProgressReport | undefined> = new Map()
  #drawnFrom = 0
  /** The receivers at the last change to multicast, and those that came later. */
  #measured: Set<string> = new Set()
  #asked = { at: -Infinity, sentBytes: 0 }
  #wayAt = 0
  #endTimer: (() => void) | undefined
  #hasSampled = false

  constructor(host: ChooserHost) {
    this.#host = host
  }

  /** Undefined as long as there were never enough receivers for a session. */
  get choice(): Choice | undefined {
    return this.#hasSampled ? this.#rule.choice : undefined
  }

  /** Begins to sample, unless it does so already. */
  wake(): void {
    if (this.#endTimer !== undefined) return
    this.#wayAt = this.#host.now()
    this.#rule.resume(this.#wayAt)
    this.#sample()
  }

  /** A receiver has answered the question about its progress. */
  reported(name: string, report: ProgressReport): void {
    if (this.#panel.has(name)) this.#panel.set(name, report)
  }

  end(): void {
    this.#endTimer?.()
  }

  #sample(): void {
    const host = this.#host
    const receivers = host.receivers()
    this.#endTimer = undefined
    if (receivers.size === 0) return
    const now = host.now()
    this.#endTimer = host.after(Math.min(MAX_SAMPLE_MS, Math.max(MIN_SAMPLE_MS, (now - this.#wayAt) / 10)), () => this.#sample())
    this.#hasSampled = true
    this.#drawPanel(receivers)
    const own = host.sample()
    const { choice, finding } = this.#rule
    this.#rule.observe({ ...own, ...this.#panelSample(receivers) }, now)
    if (this.#rule.choice.way === 'swarm') this.#ask(own.sentBytes, now)
    else for (const name of receivers.keys()) this.#measured.add(name)
    // The last few receivers are the slowest, and their rates are not those of the network.
    const found = 2 * receivers.size >= this.#measured.size ? this.#rule.finding : undefined
    if (found !== undefined && found !== finding) host.findings.keep('ways', found, this.#measured)
    if (this.#rule.choice !== choice) this.#changed(choice, receivers.size, now)
  }

  #changed(before: Choice, receivers: number, now: number): void {
    const { choice } = this.#rule
    this.#host.log('info', `this node ${choiceText(choice)}`, { way: choice.way, reason: choice.reason, receivers })
    if (choice.way === before.way) return
    this.#wayAt = now
    if (choice.way === 'swarm') this.#measured = new Set()
    this.#host.switched()
  }

  /** Draws evenly from the order of joining, which decides the depth in the trees. A large panel is kept while it stays typical. */
  #drawPanel(receivers: ReadonlyMap<string, number>): void {
    for (const name of this.#panel.keys()) if (!receivers.has(name)) this.#panel.delete(name)
    const size = Math.min(PANEL_SIZE, receivers.size)
    if (this.#panel.size === size && receivers.size < 2 * this.#drawnFrom) return
    const names = [...receivers.keys()]
    const drawn = Array.from({ length: size }, (_, i) => names[Math.floor(((i + 0.5) * names.length) / size)]!)
    this.#panel = new Map(drawn.map((name) => [name, this.#panel.get(name)]))
    this.#drawnFrom = names.length
    this.#rule.recall(this.#host.findings.about('ways', names))
  }

  #panelSample(receivers: ReadonlyMap<string, number>): Omit<WaySample, keyof OriginSample> {
    const panel = new Map([...this.#panel].map(([name, report]) => [name, Math.max(receivers.get(name)!, report?.haveBytes ?? 0)]))
    const reports = [...this.#panel.values()].filter((report) => report !== undefined)
    return {
      receivers: receivers.size,
      panel,
      haveBytes: lowerMedian([...panel.values()]),
      areReportsFresh: 2 * reports.length > panel.size,
      areReceiversBusy: 2 * reports.filter(({ isBusy }) => isBusy).length > reports.length,
    }
  }

  #ask(sentBytes: number, now: number): void {
    if (now - this.#asked.at < (sentBytes - this.#asked.sentBytes < ASK_BYTES ? MAX_ASK_MS : MIN_ASK_MS)) return
    this.#asked = { at: now, sentBytes }
    for (const name of this.#panel.keys()) this.#host.askProgress(name)
  }
}

/**
 * Keeps a viewer's copy of the board current: it asks the agent every second or two for the changes, and notices when the agent is gone.
 *
 * It goes on asking while the agent is gone. An agent that has restarted does not know the cursor, and answers with the whole board.
 */
import type { Board, BoardFocus, BoardUpdate } from '../../agent/operations/board/board-data.ts'
import { applyPatch } from '../../core/lib/json/merge-patch.ts'

/** The pause between two requests. */
export const POLL_MS = 1000
/** With more nodes the pause is twice as long. A browser without a GPU needs some 40 ms to draw a frame with 1,000 of them. */
const MAX_NODES_AT_FULL_PACE = 500
/** An agent that takes longer counts as gone. */
const TIMEOUT_MS = 8000
const TIMED_OUT = new Error(`no answer within ${TIMEOUT_MS / 1000} s`)

/** The agent has answered, and asking again would not help: the token is missing or wrong, or the request is. */
export class Refusal extends Error {
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

export interface FeedState {
  /** The last one, also while the agent is gone. */
  readonly board: Board | undefined
  /** Since when the agent has not answered, by the viewer's clock, and why. */
  readonly lost?: { readonly since: number; readonly reason: string }
  /** The feed has stopped until the next `start`. */
  readonly refusal?: Refusal
}

/** Makes a GET request to a path that is relative to the agent's address. Rejects with a `Refusal`, or with why there is no answer. */
export type AskBoard = (path: string, signal: AbortSignal) => Promise<BoardUpdate>

export class BoardFeed {
  readonly #ask: AskBoard
  readonly #onState: (state: FeedState) => void
  #state: FeedState = { board: undefined }
  #cursor: string | undefined
  #focus: BoardFocus = {}
  #answeredAt = Date.now()
  #isRunning = false
  #isAsking = false
  #request: AbortController | undefined
  #timer: ReturnType<typeof setTimeout> | undefined

  constructor(ask: AskBoard, onState: (state: FeedState) => void) {
    this.#ask = ask
    this.#onState = onState
  }

  /** Asks at once, and from then on. Call it again to change the focus. */
  start(focus: BoardFocus): void {
    this.#focus = focus
    this.#isRunning = true
    // A request under way is not given up: its cursor would be lost, and the next answer would be the whole board.
    if (!this.#isAsking) void this.#poll()
  }

  stop(): void {
    this.#isRunning = false
    clearTimeout(this.#timer)
    this.#request?.abort()
  }

  async #poll(): Promise<void> {
    clearTimeout(this.#timer)
    const focus = this.#focus
    const request = new AbortController()
    const timeout = setTimeout(() => request.abort(TIMED_OUT), TIMEOUT_MS)
    this.#request = request
    this.#isAsking = true
    try {
      this.#take(await this.#ask(pathOf({ ...focus, cursor: this.#cursor }), request.signal))
    } catch (error) {
      // A request that `stop` has given up says nothing about the agent.
      if (!request.signal.aborted || request.signal.reason === TIMED_OUT) this.#failed(request.signal.reason ?? error)
    }
    clearTimeout(timeout)
    this.#isAsking = false
    if (!this.#isRunning) return
    const pauseMs = Object.keys(this.#state.board?.nodes ?? {}).length > MAX_NODES_AT_FULL_PACE ? 2 * POLL_MS : POLL_MS
    if (this.#state.refusal === undefined) this.#timer = setTimeout(() => void this.#poll(), focus === this.#focus ? pauseMs : 0)
    this.#onState(this.#state)
  }

  #take({ cursor, board, changes }: BoardUpdate): void {
    if (board === undefined && changes === undefined) throw new Error('the answer is not that of an agent')
    this.#cursor = cursor
    this.#answeredAt = Date.now()
    this.#state = { board: board ?? (applyPatch(this.#state.board, changes) as Board) }
  }

  #failed(error: unknown): void {
    const { board } = this.#state
    const reason = error instanceof Error ? error.message : String(error)
    this.#state = error instanceof Refusal ? { board, refusal: error } : { board, lost: { since: this.#answeredAt, reason } }
  }
}

function pathOf(query: Record<string, string | undefined>): string {
  const given = Object.entries(query).flatMap(([key, value]) => (value ? [[key, value] as [string, string]] : []))
  return `v1/board?${new URLSearchParams(given).toString()}`
}

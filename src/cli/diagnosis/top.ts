/** `polycast top`: the dashboard in a terminal, from the same board and the same view model as the page. */
import { onAbort } from '../../system/waiting.ts'
import type { Board, BoardFocus } from '../../agent/operations/board/board-data.ts'
import { BoardFeed, Refusal, type AskBoard, type FeedState } from '../../dashboard/model/board-feed.ts'
import { viewOf } from '../../dashboard/model/board-view.ts'
import type { Context } from '../client/context.ts'
import { failure, Failure } from '../client/failure.ts'
import { lineText, topLines } from './top-lines.ts'
import { TopScreen } from './top-screen.ts'

export interface TopOptions {
  readonly node?: string
  readonly once?: boolean
}

/** The width of output that goes to no terminal. */
const PLAIN_COLUMNS = 120
/** A single view waits for so many answers at most, until the agent has read everything and knows the rates. */
const MAX_ANSWERS_WHILE_LOADING = 10
const MAX_ANSWERS_WITHOUT_RATE = 3

export async function top(context: Context, delivery: string | undefined, options: TopOptions): Promise<number> {
  const focus = { delivery, node: options.node }
  const isScreen = process.stdout.isTTY && process.stdin.isTTY && process.env['TERM'] !== 'dumb'
  if (!isScreen || options.once === true || context.isJson) return printOnce(context, focus)
  await runScreen(context, focus)
  return 0
}

/** Gives the exit code: 1 if the delivery that was asked for is not shown. The output says why. */
async function printOnce(context: Context, focus: BoardFocus): Promise<number> {
  const states = new BoardStates(context, focus)
  let board = await states.nextBoard()
  for (let answers = 1; answers < answersToWaitFor(board); answers++) board = await states.nextBoard()
  states.close()
  context.report(board, () => textOf(board))
  return focus.delivery !== undefined && board.shown === undefined ? 1 : 0
}

function textOf(board: Board): string {
  const lines = topLines(viewOf(board), process.stdout.columns || PLAIN_COLUMNS)
  return lines.map((line) => `${lineText(line, Infinity, process.stdout.isTTY && !process.env['NO_COLOR'])}\n`).join('')
}

function answersToWaitFor({ isLoading, shown }: Board): number {
  if (isLoading) return MAX_ANSWERS_WHILE_LOADING
  return shown?.states.includes('r') === true && shown.bytesPerSec === undefined ? MAX_ANSWERS_WITHOUT_RATE : 1
}

async function runScreen(context: Context, focus: BoardFocus): Promise<void> {
  const states = new BoardStates(context, focus)
  // An agent that never answers is an error, as for every command. One that goes away later is waited for.
  const board = await states.nextBoard()
  const screen = new TopScreen(focus, { focus: (next) => states.feed.start(next), quit: () => states.close() })
  try {
    for (let state: FeedState | undefined = { board }; state !== undefined; state = await states.next()) screen.show(state)
  } finally {
    screen.close()
  }
}

/** The states of a feed, one after the other. It closes at an error and at Ctrl-C. */
class BoardStates {
  readonly feed: BoardFeed
  readonly #url: string
  /** Why the last request failed. */
  #failure: Failure | undefined
  #give: (state: FeedState | undefined) => void = () => undefined

  constructor({ api, interrupted }: Context, focus: BoardFocus) {
    const ask: AskBoard = async (path, signal) => {
      this.#failure = undefined
      try {
        const query = Object.fromEntries(new URL(path, api.url).searchParams)
        return await api.json('GET /v1/board', { query, signal, isFrequent: true })
      } catch (error) {
        if (!(error instanceof Failure) || signal.aborted) throw error
        this.#failure = error
        const { code, message, params } = error.body
        if (code === 'api-unreachable') throw new Error(String(params['reason']), { cause: error })
        throw error.body.isRetryable ? error : new Refusal(code, message)
      }
    }
    this.#url = api.url
    this.feed = new BoardFeed(ask, (state) => this.#give(state))
    this.feed.start(focus)
    onAbort(interrupted, () => this.close())
  }

  /** Undefined once it is closed. Errors: the agent's refusals. */
  async next(): Promise<FeedState | undefined> {
    const state = await new Promise<FeedState | undefined>((resolve) => (this.#give = resolve))
    if (state?.refusal !== undefined) throw this.#failure!
    return state
  }

  /** Errors: as `next`, and api-unreachable. */
  async nextBoard(): Promise<Board> {
    const state = await this.next()
    if (state?.board !== undefined && state.lost === undefined) return state.board
    this.close()
    throw this.#failure ?? (await failure('api-unreachable', { url: this.#url, reason: state?.lost?.reason ?? 'interrupted' }))
  }

  close(): void {
    this.feed.stop()
    this.#give(undefined)
  }
}

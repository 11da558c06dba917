/** The whole page: its frame, its keys, and where each panel goes. Preact writes every string as text, never as markup. */
import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useMemo } from 'preact/hooks'
import type { Board, BoardFocus } from '../../agent/operations/board/board-data.ts'
import { deliveryBeside, lostText, nextInTrouble, viewOf, type BoardView } from '../model/board-view.ts'
import { hasToken, setToken } from './agent-requests.ts'
import { ChainsPanel, DeliveriesPanel, SavingsPanel } from './cluster-panels.tsx'
import { BatchesPanel, DeliveryPanel, FailuresPanel, SilentPanel } from './delivery-panels.tsx'
import { NodeGrid } from './node-grid.tsx'
import { NodePanel } from './node-panel.tsx'
import { useBoard, useFocus, type Choose } from './page-state.ts'
import { ProgressChart } from './progress-chart.tsx'
import { TokenForm } from './token-form.tsx'

const TOKEN_CODES = ['token-needed', 'token-refused', 'role-too-small']
const LINK_WORDS = { connecting: 'connecting', live: 'live', lost: 'no answer', refused: 'not admitted' } as const

export function Dashboard(): JSX.Element {
  const [focus, choose] = useFocus()
  const [{ board, lost, refusal }, askAgain] = useBoard(focus)
  const view = useMemo(() => (board === undefined || refusal !== undefined ? undefined : viewOf(board)), [board, refusal])
  const needsToken = refusal !== undefined && TOKEN_CODES.includes(refusal.code)
  const changeToken = (token: string): void => {
    setToken(token)
    askAgain()
  }
  const title = titleOf(view, lost !== undefined)
  useEffect(() => void (document.title = title), [title])
  const link = lost ? 'lost' : refusal ? 'refused' : board ? 'live' : 'connecting'
  return (
    <>
      <header>
        <h1>
          <img src="dashboard/icon.svg" alt="" /> Polycast
        </h1>
        <span class="quiet">{view?.agent}</span>
        <span class="census">{view?.census}</span>
        <span class={`link ${link}`} role="status">
          {LINK_WORDS[link]}
        </span>
        {view && hasToken() && <button onClick={() => changeToken('')}>Forget token</button>}
      </header>
      {lost && <p class="banner lost">{lostText(lost, board !== undefined, Date.now())}</p>}
      {needsToken && <TokenForm problem={refusal.code === 'token-needed' ? undefined : refusal.message} onToken={changeToken} />}
      {refusal && !needsToken && (
        <p class="banner lost" role="alert">
          {refusal.message} <a href="./">Start over</a>
        </p>
      )}
      {board && view && <Panels {...{ board, view, focus, choose }} isStale={lost !== undefined} />}
    </>
  )
}

interface PanelsProps {
  readonly board: Board
  readonly view: BoardView
  readonly focus: BoardFocus
  readonly choose: Choose
  readonly isStale: boolean
}

function Panels({ board, view, focus, choose, isStale }: PanelsProps): JSX.Element {
  const { delivery } = view
  const isPinned = focus.delivery !== undefined
  useKeys(view, focus, choose)
  return (
    <main class={isStale ? 'stale' : ''}>
      <div class="column">
        {view.problems.map((problem) => (
          <p class="banner">{problem}</p>
        ))}
        {delivery ? <DeliveryPanel delivery={delivery} /> : <section class="empty">{view.emptyText}</section>}
        {delivery && <FailuresPanel delivery={delivery} choose={choose} />}
        {delivery?.notes.map((note) => (
          <p class="banner">{note}</p>
        ))}
        <SilentPanel silent={view.silent} choose={choose} />
        {delivery?.batches && <BatchesPanel batches={delivery.batches} />}
        <NodeGrid view={view} chosen={focus.node} choose={choose} />
        {view.chains.map((chains) => (
          <ChainsPanel chains={chains} />
        ))}
      </div>
      <div class="column">
        {focus.node !== undefined && view.node && <NodePanel node={view.node} choose={choose} />}
        {(view.deliveries.length > 0 || isPinned) && <DeliveriesPanel view={view} isPinned={isPinned} choose={choose} />}
        {board.shown && <ProgressChart key={board.shown.id} shown={board.shown} at={board.at} />}
        {view.savings.length > 0 && <SavingsPanel savings={view.savings} />}
        <ul class="quiet keys">
          <li>
            <kbd>n</kbd> next node in trouble
          </li>
          <li>
            <kbd>/</kbd> find a node
          </li>
          <li>
            <kbd>j</kbd> <kbd>k</kbd> deliveries
          </li>
          <li>
            <kbd>Esc</kbd> close
          </li>
        </ul>
      </div>
    </main>
  )
}

function useKeys(view: BoardView, focus: BoardFocus, choose: Choose): void {
  useLayoutEffect(() => {
    const actions = new Map<string, () => void>([
      ['n', () => choose({ node: nextInTrouble(view, focus.node) ?? focus.node })],
      ['j', () => choose({ delivery: deliveryBeside(view, 1) ?? focus.delivery })],
      ['k', () => choose({ delivery: deliveryBeside(view, -1) ?? focus.delivery })],
      ['/', () => document.getElementById('find')?.focus()],
      ['Escape', () => choose({ node: undefined })],
    ])
    const onKey = (event: KeyboardEvent): void => {
      const action = actions.get(event.key)
      const isTyping = event.target instanceof HTMLInputElement && event.key !== 'Escape'
      if (action === undefined || isTyping || event.ctrlKey || event.metaKey || event.altKey) return
      event.preventDefault()
      action()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [view, focus])
}

function titleOf(view: BoardView | undefined, isLost: boolean): string {
  if (isLost) return 'No answer · Polycast'
  if (view?.delivery === undefined) return 'Polycast'
  const { progress, failedCount, name } = view.delivery
  return `${progress.figure}, ${progress.outlook}${failedCount > 0 ? `, ${failedCount} failed` : ''} · ${name} · Polycast`
}

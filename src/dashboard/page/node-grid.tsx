/**
 * A square for each node, by zone and by site. The grid is one list box: one stop for the Tab key, and arrow keys inside.
 *
 * A square shows progress in tenths by its class. So most squares do not change from one second to the next, and cost nothing.
 */
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { findNode, type BoardView } from '../model/board-view.ts'
import { numberText } from '../model/view-words.ts'
import { stateWords, type Square, type Zone } from '../model/zones-view.ts'
import { Bar } from './page-parts.tsx'
import type { Choose } from './page-state.ts'

const CHOSEN_ID = 'chosen-square'
/** With up to `MAX_NAMED` nodes, the squares are large and have names. With more than `MAX_SMALL`, they are tiny. */
const MAX_NAMED = 48
const MAX_SMALL = 2000
/** A site with more nodes than this takes a whole row, because its tile would be very tall. */
const MAX_IN_TILE = 40

export function NodeGrid({ view, chosen, choose }: { view: BoardView; chosen: string | undefined; choose: Choose }): JSX.Element {
  const grid = useRef<HTMLDivElement>(null)
  const count = view.zones.reduce((sum, { squares }) => sum + squares.length, 0)
  const swarm = view.node?.name === chosen ? view.node?.swarm : undefined
  const peers = new Set([...(swarm?.getsFrom ?? []), ...(swarm?.givesTo ?? [])].flatMap(({ name, isNode }) => (isNode ? [name] : [])))
  useEffect(() => {
    const square = document.getElementById(CHOSEN_ID)
    if (document.activeElement === grid.current) square?.scrollIntoView({ block: 'nearest' })
    else if (square !== null) revealSite(square)
  }, [chosen])

  const chooseSquare = (square: Element | null | undefined): void => {
    const node = square?.getAttribute('data-name')
    if (node) choose({ node })
  }
  const onKeyDown = (event: KeyboardEvent): void => {
    const next = squareAfterKey([...grid.current!.querySelectorAll('[role=option]')], event.key)
    if (next === undefined || event.altKey || event.metaKey) return
    event.preventDefault()
    chooseSquare(next)
  }
  const draw = ({ name, state, percent, isSeed, outbound }: Square): JSX.Element => {
    const words = `${stateWords(state, view.delivery !== undefined)}${isSeed ? ', seed' : ''}${outbound ? ', outbound' : ''}`
    const tenths = state === 'receiving' ? ` t${Math.floor(percent / 10)}` : ''
    return (
      <span
        key={name}
        id={name === chosen ? CHOSEN_ID : undefined}
        role="option"
        aria-selected={name === chosen}
        aria-label={`${name}: ${words}`}
        title={`${name}: ${words}`}
        data-name={name}
        class={`square is-${state}${tenths}${peers.has(name) ? ' peer' : ''}${isSeed ? ' seed' : ''}`}
      />
    )
  }
  const findWords = view.sites ? 'Find a node or site' : 'Find a node'
  return (
    <section class={view.delivery ? '' : 'plain'} aria-label="Nodes">
      <div class="grid-head">
        <h2>Nodes</h2>
        <ul class="legend">
          {view.legend.map(({ state, count, words }) => (
            <li key={state}>
              <span class={`square is-${state} t5`} /> {numberText(count)} {words}
            </li>
          ))}
          {view.zones.some(({ squares }) => squares.some(({ isSeed }) => isSeed)) && (
            <li>
              <span class="square is-alive seed" /> seed
            </li>
          )}
          {peers.size > 0 && (
            <li>
              <span class="square is-alive peer" /> peers of the chosen node
            </li>
          )}
        </ul>
        <input
          id="find"
          type="search"
          placeholder={findWords}
          aria-label={findWords}
          onInput={({ currentTarget }) => choose({ node: findNode(view, currentTarget.value) })}
        />
      </div>
      <div
        ref={grid}
        class={count <= MAX_NAMED ? 'named' : count <= MAX_SMALL ? 'small' : 'tiny'}
        role="listbox"
        aria-label="Nodes by zone and site"
        aria-activedescendant={chosen === undefined ? undefined : CHOSEN_ID}
        tabIndex={0}
        onClick={({ target }) => chooseSquare(target as Element)}
        onKeyDown={onKeyDown}
      >
        <Groups view={view} draw={draw} />
      </div>
    </section>
  )
}

function Groups({ view: { zones, sites }, draw }: { view: BoardView; draw: (square: Square) => JSX.Element }): JSX.Element {
  const drawGroup = ({ name, isSite, state, bar, summary, squares }: Zone): JSX.Element => {
    // The bar of the only group would repeat the bar of the delivery.
    const ownBar = zones.length > 1 ? bar : undefined
    return (
      <div
        key={name}
        class={squares.length > MAX_IN_TILE ? `${state} wide` : state}
        role="group"
        aria-label={`${isSite ? 'site ' : ''}${name}: ${summary}`}
      >
        <div class="group-head" aria-hidden="true" title={`${name}: ${summary}`}>
          <h3>
            <bdi>{name}</bdi> <span class="quiet">{summary}</span> {ownBar && <b>{ownBar.percent} %</b>}
          </h3>
          {ownBar && <Bar bar={ownBar} />}
        </div>
        <div class="squares">{squares.map(draw)}</div>
      </div>
    )
  }
  return (
    <>
      <div class="zones">{zones.filter(({ isSite }) => !isSite).map(drawGroup)}</div>
      {sites && (
        <>
          <h2 class="sites-head">
            Sites <span class="quiet">{sites}</span>
          </h2>
          <div class="sites">{zones.filter(({ isSite }) => isSite).map(drawGroup)}</div>
        </>
      )}
    </>
  )
}

/** When a search chooses a node at a site that is out of sight, this scrolls the box of sites alone, so the search field stays in view. */
function revealSite(square: Element): void {
  const box = square.closest('.sites')
  if (box === null) return
  const [site, frame] = [square.closest('[role=group]')!.getBoundingClientRect(), box.getBoundingClientRect()]
  if (site.top < frame.top || site.bottom > Math.min(frame.bottom, innerHeight)) box.scrollTop += site.top - frame.top
}

/** The square that a key leads to from the chosen one; undefined for a key that does not move. */
function squareAfterKey(squares: readonly Element[], key: string): Element | undefined {
  if (key === 'End') return squares.at(-1)
  const at = squares.findIndex(({ id }) => id === CHOSEN_ID)
  const from = squares[at]
  if (key === 'Home' || (from === undefined && /^(Arrow|Enter$)/.test(key))) return squares[0]
  if (from === undefined) return undefined
  if (key === 'ArrowLeft' || key === 'ArrowRight') return squares[at + (key === 'ArrowLeft' ? -1 : 1)] ?? from
  if (key === 'ArrowUp' || key === 'ArrowDown') return nearest(squares, from, key === 'ArrowUp' ? -1 : 1) ?? from
  return undefined
}

/** The nearest square above or below. Zones lie side by side and rows wrap, so this goes by the places on the screen. */
function nearest(squares: readonly Element[], from: Element, direction: number): Element | undefined {
  const { x, y } = from.getBoundingClientRect()
  let best: { square: Element; distance: number } | undefined
  for (const square of squares) {
    const place = square.getBoundingClientRect()
    const distance = Math.abs(place.y - y) + Math.abs(place.x - x)
    if ((place.y - y) * direction > 1 && distance < (best?.distance ?? Infinity)) best = { square, distance }
  }
  return best?.square
}

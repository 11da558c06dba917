/** The panels of the whole cluster: its deliveries, the bytes saved, streams and topics. */
import type { JSX } from 'preact'
import type { BoardView, ChainsView, Saving } from '../model/board-view.ts'
import type { Choose } from './page-state.ts'

/** `isPinned`: the viewer has chosen a delivery, so the page does not move on to newer ones. */
export function DeliveriesPanel({ view, isPinned, choose }: { view: BoardView; isPinned: boolean; choose: Choose }): JSX.Element {
  return (
    <section class="deliveries" aria-label="Deliveries">
      <h2>
        Deliveries
        {isPinned && <button onClick={() => choose({ delivery: undefined })}>Follow the newest</button>}
      </h2>
      <ul>
        {view.deliveries.map(({ id, name, state, done, failed, age, isShown }) => (
          <li key={id}>
            <button aria-current={isShown} title={id} onClick={() => choose({ delivery: id })}>
              <bdi>{name}</bdi>
              <span class={`badge ${state}`}>{state}</span>
              <span class="quiet">
                {done} <b class="bad">{failed}</b>
              </span>
              <span class="quiet">{age}</span>
            </button>
          </li>
        ))}
      </ul>
      {view.moreDeliveries && <p class="quiet">{view.moreDeliveries}</p>}
    </section>
  )
}

export function SavingsPanel({ savings }: { savings: readonly Saving[] }): JSX.Element {
  return (
    <section class="savings" aria-label="Bytes saved">
      {savings.map(({ title, figure, detail }) => (
        <div key={title}>
          <h2>
            {title} <b>{figure}</b>
          </h2>
          <p class="quiet">{detail}</p>
        </div>
      ))}
    </section>
  )
}

export function ChainsPanel({ chains: { title, headings, rows, more } }: { chains: ChainsView }): JSX.Element {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <div class="table" tabIndex={0}>
        <table>
          <thead>
            <tr>
              {headings.map((heading) => (
                <th scope="col">{heading}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ cells, trouble }) => (
              <tr class={trouble && 'bad'}>
                {cells.map((cell) => (
                  <td>{cell}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {rows.map(({ cells, trouble }) => trouble && <p class="note">{`${cells[0]}: ${trouble}`}</p>)}
      {more && <p class="quiet">{more}</p>}
    </section>
  )
}

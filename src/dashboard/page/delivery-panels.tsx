/** The panels of the shown delivery: its progress, its failures, the silent nodes, its batches. */
import type { JSX } from 'preact'
import type { BatchesView, DeliveryView } from '../model/shown-delivery-view.ts'
import { numberText } from '../model/view-words.ts'
import type { SilentNodes } from '../model/zones-view.ts'
import { Bar, Facts, NodeButton } from './page-parts.tsx'
import type { Choose } from './page-state.ts'

export function DeliveryPanel({ delivery }: { delivery: DeliveryView }): JSX.Element {
  const { name, state, route, progress, done, failedCount, facts } = delivery
  return (
    <section class="delivery" aria-label="Delivery">
      <h2>
        <bdi>{name}</bdi> <span class={`badge ${state}`}>{state}</span>
      </h2>
      <p class="quiet route" title={route}>
        {route}
      </p>
      <p class="lead">
        <span>
          <b>{progress.figure}</b> {progress.caption}
        </span>{' '}
        <strong class={progress.tone}>{progress.outlook}</strong>
      </p>
      {progress.bar && <Bar bar={progress.bar} />}
      <div class="figures">
        <p>
          {done}
          {failedCount > 0 && <span class="bad">, {numberText(failedCount)} failed</span>}
        </p>
        <Facts facts={facts} />
      </div>
    </section>
  )
}

export function FailuresPanel({ delivery, choose }: { delivery: DeliveryView; choose: Choose }): JSX.Element | null {
  if (delivery.failures.length === 0) return null
  return (
    <section class="failures" aria-label="Failures">
      <h2>{numberText(delivery.failedCount)} failed</h2>
      {delivery.failures.map(({ code, count, message, advice, names, more }) => (
        <details key={code}>
          <summary>
            <b>{count}</b> <code>{code}</code> <span>{message}</span>
          </summary>
          <p>{advice}</p>
          <p class="names">
            {names.map((name) => (
              <NodeButton key={name} name={name} choose={choose} />
            ))}
            <span class="quiet">{more}</span>
          </p>
        </details>
      ))}
    </section>
  )
}

export function SilentPanel({ silent: { count, nodes }, choose }: { silent: SilentNodes; choose: Choose }): JSX.Element | null {
  if (count === 0) return null
  return (
    <section class="silent" aria-label="Silent nodes">
      <h2>{numberText(count)} silent</h2>
      <ul class="names">
        {nodes.map(({ name, why }) => (
          <li key={name}>
            <NodeButton name={name} choose={choose} /> <span class="quiet">{why}</span>
          </li>
        ))}
        {count > nodes.length && <li class="quiet">and {numberText(count - nodes.length)} more</li>}
      </ul>
    </section>
  )
}

export function BatchesPanel({ batches: { summary, steps } }: { batches: BatchesView }): JSX.Element {
  return (
    <section aria-label="Batches">
      <h2>
        Batches <span class="quiet">{summary}</span>
      </h2>
      <ol class="steps">
        {steps.map(({ number, size, state, words }) => (
          <li key={number} class={state}>
            <b>
              {number}: {words}
            </b>{' '}
            {size}
          </li>
        ))}
      </ol>
    </section>
  )
}

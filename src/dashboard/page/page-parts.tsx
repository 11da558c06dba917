/** Small elements that several panels use. */
import type { JSX } from 'preact'
import type { ByteBar } from '../model/byte-bar.ts'
import type { Fact } from '../model/view-words.ts'
import type { Choose } from './page-state.ts'

/** A node's name that opens its panel. */
export function NodeButton({ name, choose }: { name: string; choose: Choose }): JSX.Element {
  return (
    <button class="name" onClick={() => choose({ node: name })}>
      {name}
    </button>
  )
}

/** The filled length is the share of the bytes, and its colours are the states of the receivers that have them. */
export function Bar({ bar: { percent, parts } }: { bar: ByteBar }): JSX.Element {
  return (
    <div class="bar" role="progressbar" aria-label="Bytes that have arrived" aria-valuenow={percent}>
      {parts.map((part) => (
        <i key={part.state} class={`is-${part.state}`} style={{ width: `${part.percent}%` }} />
      ))}
    </div>
  )
}

export function Facts({ facts }: { facts: readonly Fact[] }): JSX.Element {
  return (
    <dl>
      {facts.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

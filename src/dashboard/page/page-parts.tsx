/** Small elements that several panels use. */
import type { JSX } from 'preact'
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

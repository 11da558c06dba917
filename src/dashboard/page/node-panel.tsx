/** The panel of the chosen node: its receipt, its chunks, and the peers that it gets from and gives to. */
import type { JSX } from 'preact'
import type { Flow, NodeView, ReceiptView, SwarmView } from '../model/shown-node-view.ts'
import { Facts, NodeButton } from './page-parts.tsx'
import type { Choose } from './page-state.ts'

export function NodePanel({ node, choose }: { node: NodeView; choose: Choose }): JSX.Element {
  return (
    <section class="node" aria-label="Chosen node">
      <h2>
        <bdi>{node.name}</bdi> <span class={`badge ${node.state}`}>{node.stateWords}</span>
        <button class="close" aria-label="Close" onClick={() => choose({ node: undefined })}>
          ×
        </button>
      </h2>
      <Facts facts={node.facts} />
      {node.receipt && <Receipt receipt={node.receipt} />}
      {node.problem && <p class="note">{node.problem}</p>}
      {node.swarm && <Swarm swarm={node.swarm} choose={choose} />}
    </section>
  )
}

function Receipt({ receipt: { facts, error, output } }: { receipt: ReceiptView }): JSX.Element {
  return (
    <>
      <h3>Receipt</h3>
      {error && (
        <p class="error">
          {error.message} <span class="quiet">{error.advice}</span>
        </p>
      )}
      <Facts facts={facts} />
      {output && <pre tabIndex={0}>{output}</pre>}
    </>
  )
}

function Swarm({ swarm: { getsFrom, givesTo, more, chunks, parts }, choose }: { swarm: SwarmView; choose: Choose }): JSX.Element {
  return (
    <>
      <h3>
        Chunks <span class="quiet">{chunks}</span>
      </h3>
      <div class="chunks" role="img" aria-label={`${chunks} chunks`}>
        {parts.map((part) => (
          <i class={part === 9 ? 'whole' : part > 0 ? 'begun' : ''} />
        ))}
      </div>
      <Flows title="Gets from" flows={getsFrom} choose={choose} />
      <Flows title="Gives to" flows={givesTo} choose={choose} />
      {more && <p class="quiet">{more}</p>}
    </>
  )
}

function Flows({ title, flows, choose }: { title: string; flows: readonly Flow[]; choose: Choose }): JSX.Element {
  return (
    <>
      <h3>
        {title} {flows.length === 0 && <span class="quiet">nobody</span>}
      </h3>
      <ul class="flows" aria-label={title}>
        {flows.map(({ name, isNode, bytes, share }) => (
          <li key={`${isNode} ${name}`}>
            {isNode ? <NodeButton name={name} choose={choose} /> : <span>{name}</span>}
            <i style={{ width: `${Math.ceil(100 * share)}%` }} />
            <span>{bytes}</span>
          </li>
        ))}
      </ul>
    </>
  )
}

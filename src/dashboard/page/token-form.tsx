/** Asks for a token of the API. */
import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'

/** `problem` is why the last token was refused. */
export function TokenForm({ problem, onToken }: { problem: string | undefined; onToken: (token: string) => void }): JSX.Element {
  const input = useRef<HTMLInputElement>(null)
  const submit = (event: Event): void => {
    event.preventDefault()
    onToken(input.current?.value ?? '')
  }
  return (
    <form class="token" onSubmit={submit}>
      <h2>This cluster is secured</h2>
      <p>The dashboard needs a token that may read. Make one on a seed:</p>
      <pre>polycast token create --role read --name dashboard</pre>
      <p>Outside a secured cluster, give the text of the file api-token in the agent's data directory.</p>
      <label for="token">Token</label>
      <input id="token" ref={input} type="password" autocomplete="off" autofocus required />
      {problem && (
        <p class="bad" role="alert">
          {problem}
        </p>
      )}
      <button>Show the dashboard</button>
      <p class="quiet">The token stays in this tab, and goes to this agent alone.</p>
    </form>
  )
}

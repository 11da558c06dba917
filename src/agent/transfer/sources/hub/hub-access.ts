/** The settings of an order for an `hf://` source. Types alone: the command line uses them too. */

export interface HubAccess {
  /** The URL of the hub. Without it the agent takes its own HF_ENDPOINT, else Hugging Face's hub. */
  readonly endpoint?: string
  /** It becomes a header of the source, and so stays in memory. */
  readonly token?: string
  /** Patterns as `hf download` takes them (file-patterns.ts). */
  readonly include?: readonly string[]
  readonly exclude?: readonly string[]
}

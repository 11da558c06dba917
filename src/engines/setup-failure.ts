/**
 * The failures of engines. This room only names a row of the table of errors and its params; its caller words the error.
 */

/** Rows of the table of errors that this room names, with their params. */
export type Refusal =
  | { readonly code: 'usage'; readonly params: { readonly reason: string } }
  | {
      readonly code: 'engine-not-found'
      readonly params: { readonly engine: string; readonly looked: string; readonly variant?: 'images' }
    }
  | {
      readonly code: 'engine-unusable'
      readonly params: { readonly engine: string; readonly reason: string; readonly variant?: 'forbidden' | 'rootless' | 'no-client' }
    }
  | { readonly code: 'engine-failed'; readonly params: { readonly engine: string; readonly action: string; readonly reason: string } }
  | { readonly code: 'engine-lacks-image'; readonly params: { readonly name: string; readonly reason: string } }
  | { readonly code: 'engine-config-unreadable'; readonly params: { readonly path: string; readonly reason: string } }
  | { readonly code: 'mirror-port-taken'; readonly params: { readonly address: string } }
  | { readonly code: 'mirror-port-open'; readonly params: { readonly address: string; readonly hint: string } }
  | { readonly code: 'engine-setup-busy'; readonly params: { readonly path: string } }
  | { readonly code: 'engine-record-unreadable'; readonly params: { readonly path: string; readonly reason: string } }

/** A failure that stands for one of these rows. */
export class EngineFailure extends Error {
  readonly refusal: Refusal

  constructor(refusal: Refusal, cause?: unknown) {
    super(refusal.code, cause === undefined ? undefined : { cause })
    this.refusal = refusal
  }
}

/** A configuration file that cannot be read or understood, and why. */
export function unreadable(path: string, reason: string, cause?: unknown): EngineFailure {
  return new EngineFailure({ code: 'engine-config-unreadable', params: { path, reason } }, cause)
}

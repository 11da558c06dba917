/** A shell cannot deliver to this host as well as an agent does, so the host takes the relayed way. Its message says why. */
export class NeedsAgent extends Error {
  /** The error to report if the host cannot run an agent either. */
  readonly otherwise: Error | undefined

  constructor(reason: string, otherwise?: Error) {
    super(reason)
    this.otherwise = otherwise
  }
}

/** An order to bring an image to the stores of members, as the HTTP API has it. Plain data. */

export interface PullOrder {
  /** As docker takes it: `nginx:1.27`, `ghcr.io/team/app@sha256:…`. */
  image: string
  /** This node is among those whom it means. */
  selector: string
  /** `linux/arm64`, or `all`; by default each member's own. */
  platforms?: string[]
  /** 0 is no limit. */
  timeoutMs?: number
  /** Of a private image: shown to its registry by this node, told nobody else and written nowhere. */
  login?: { user: string; password: string }
  /** The same id again gives the same order. */
  id?: string
}

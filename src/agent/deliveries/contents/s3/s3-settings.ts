/** The types that the signing side and the reading side of `s3://` sources share. */
import type { Node } from '../../../cluster/node/node.ts'
import type { HttpSourceOptions } from '../../../transfer/sources/http-source.ts'
import type { S3Choices } from '../../../transfer/sources/s3/access.ts'
import type { Environment } from '../../../transfer/sources/s3/find-access.ts'

/** The agent's own configuration of S3. */
export interface S3Settings {
  readonly chosen: S3Choices
  readonly environment: Environment
  readonly mayAskInstanceMetadata: boolean
  readonly dataDirectory: string
  /** How long a signature is valid, ms. */
  readonly lifetimeMs: number
  readonly http: HttpSourceOptions
}

export interface S3Parts extends Pick<Node, 'calls' | 'isSecured' | 'closing'> {
  /** Without settings the node has no keys of its own. */
  readonly settings?: S3Settings
}

/** `s3.sign`: signatures for objects below the prefix of a grant or, without `keys`, for one page of its listing. */
export interface SignParams {
  grant: string
  keys?: readonly string[]
  token?: string
  /** The store has refused the first signatures. The signer may have other keys by now. */
  isRenewal?: boolean
}

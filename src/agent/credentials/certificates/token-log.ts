/**
 * The file `tokens` holds the tokens that were made while no agent ran, one JSON line each. The agent moves them into its records when it
 * starts (tokens.ts). Secrets are stored only as hashes.
 */
import { createHash } from 'node:crypto'
import type { MemberLimits } from '../rights/member-limits.ts'
import type { Role, TokenLimits } from './material.ts'
import type { TrustFiles } from './trust-files.ts'

/** A token as it was made. */
export interface MadeToken {
  readonly id: string
  readonly role: Role
  /** The name that the bearer gets, regardless of the name that it asks for. */
  readonly name?: string
  /** How many machines may join with it; any number by default. */
  readonly uses?: number
  /** Its machines may take the names of this group's machines that are gone. */
  readonly group?: string
  /** The tags that its machines get, and cannot change. */
  readonly tags?: Readonly<Record<string, string>>
  /** Set if its machines are limited members. */
  readonly memberLimits?: MemberLimits
  /** Its machine gets only the limits and tags above, and keeps none that its name had. */
  readonly resetsRights?: boolean
  /** The hash of the authority that it depends on. A replicated token may lack it, and then its age decides. */
  readonly authority?: string
  /** Ms since 1970. */
  readonly createdAt: number
  readonly expiresAt: number
  /** For an access token: the serial number of its certificate. */
  readonly serial?: string
  /** For an access token: the limits in its certificate. The certificate decides, because a replicated token may lack them. */
  readonly limits?: TokenLimits
}

/** A token as it is now. */
export interface ListedToken extends MadeToken {
  /** The names of the machines that have joined with it. */
  readonly usedBy: readonly string[]
  /** The last join, or the last request with an access token, which may be up to five minutes later. Ms since 1970. */
  readonly lastUsedAt?: number
  /** For an access token: the node that was asked then. */
  readonly lastUsedOn?: string
}

/** A line of the file. */
export interface TokenEntry {
  readonly made: MadeToken
  readonly hash?: string
  /** The machines that have joined with it already. */
  readonly usedBy?: readonly string[]
}

export class TokenLog {
  readonly #files: TrustFiles

  constructor(files: TrustFiles) {
    this.#files = files
  }

  /** Appends a token. A join token comes with the hash of its secret. */
  async add(made: MadeToken, hash?: string): Promise<void> {
    await this.#files.add('tokens', [JSON.stringify({ made, hash } satisfies TokenEntry)])
  }

  async clear(): Promise<void> {
    await this.#files.write('tokens', '')
  }

  async read(): Promise<{ readonly token: ListedToken; readonly hash: string | undefined }[]> {
    const entries = entriesIn(await this.#files.read('tokens'))
    return entries.flatMap(({ made, hash, usedBy = [] }) => (made === undefined ? [] : { token: { ...made, usedBy }, hash }))
  }
}

/** The hash of a secret, hex. Seeds keep only this. */
export function hashOfSecret(secret: string): string {
  return createHash('sha256').update(secret).digest('hex')
}

/** The lines of the file, parsed. */
export function entriesIn(text: string): Partial<TokenEntry>[] {
  return text.split('\n').flatMap((line) => {
    try {
      return JSON.parse(line) as Partial<TokenEntry>
    } catch {
      return [] // A crash has truncated the line.
    }
  })
}

/**
 * Finds the keys with which publishers sign (docs/specs/16-chains.md §12).
 *
 * The publisher itself is asked first, and then the seeds. If none of them can tell, a holder may show the publisher's certificate. Keys
 * are saved. The fact that a publisher does not sign is not saved, because an upgrade ends it.
 */
import { createPublicKey, X509Certificate, type KeyObject } from 'node:crypto'
import { remember } from '../../../../core/lib/remember.ts'
import { asPolycastError } from '../../../../system/errors.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { ifTooOld } from '../../../cluster/calls/compat/unknown-calls.ts'
import { TRUST_KEY } from '../../../cluster/calls/key-calls.ts'
import type { Calls, ServiceLog } from '../../../cluster/calls/member-calls.ts'
import type { Directory, Listed } from '../chain-directory.ts'
import { CHAIN_KEY } from '../chain-messages.ts'
import type { KeptTable } from '../kept-table.ts'

/** This node in a secured cluster. */
export interface Signer {
  /** PEM, followed by the bridges to earlier authorities. */
  readonly certificate: string
  readonly privateKey: KeyObject
  /** The name of the member that a certificate belongs to; undefined if a link would refuse it. */
  memberIn(certificate: string): string | undefined
}

/** A public key in base64, and the certificate that it came in. */
export interface SavedKey {
  readonly key: string
  readonly certificate?: string
}

/** A publisher's key; `unsigned` for an agent of 0.6.0; undefined for a name that no machine has had, or while nobody can tell. */
export type Signing = KeyObject | 'unsigned' | undefined

interface Known {
  readonly signing: Signing
  /** By steady time. It is set back when the member changes, because that may be an upgrade or a new machine. */
  askedAt: number
}

interface Host {
  readonly calls: Calls
  readonly directory: Directory
  readonly time: Pick<Clock, 'now'>
  readonly log: ServiceLog
}

/** The time after which each kind of answer is asked for again. */
const FRESH_MS = { key: 3_600_000, unsigned: 60_000, unknown: 1000 }
/** The shortest interval between the questions that wrong signatures cause. */
const DOUBT_MS = 10_000
const TIMEOUT_MS = 3000
/** A seed may have to wait for other seeds. */
const SEED_TIMEOUT_MS = 10_000
const MAX_KNOWN = 20_000

export class PublisherKeys {
  readonly #host: Host
  readonly #signer: Signer
  readonly #saved: KeptTable<SavedKey>
  readonly #known: Map<string, Known> = new Map()
  readonly #asking: Map<string, Promise<Signing>> = new Map()

  constructor(host: Host, signer: Signer, saved: KeptTable<SavedKey>) {
    this.#host = host
    this.#signer = signer
    this.#saved = saved
    host.calls.onChange(({ name }) => {
      const known = this.#known.get(name)
      if (known !== undefined) known.askedAt = -Infinity
    })
  }

  /** How the publisher of a chain signs. A key that is known is returned at once, and renewed in the background. Never rejects. */
  async of(chain: Listed): Promise<Signing> {
    const { publisher } = chain
    const { signing, askedAt } = this.#known.get(publisher) ?? { signing: keyOf(this.#saved.values.get(publisher)), askedAt: -Infinity }
    const freshMs = FRESH_MS[typeof signing === 'object' ? 'key' : (signing ?? 'unknown')]
    if (this.#host.time.now() - askedAt < freshMs) return signing
    const asking = this.#ask(chain)
    return typeof signing === 'object' ? signing : asking
  }

  /** Like `of`, after a signature has not fitted: the publisher may have a new key. */
  doubt(chain: Listed): Promise<Signing> {
    const askedAt = this.#known.get(chain.publisher)?.askedAt ?? -Infinity
    return this.#host.time.now() - askedAt < DOUBT_MS ? this.of(chain) : this.#ask(chain)
  }

  /** Answers `chain.key`. */
  certificateOf(name: string): string | null {
    return name === this.#host.calls.selfName ? this.#signer.certificate : (this.#saved.values.get(name)?.certificate ?? null)
  }

  close(): Promise<void> {
    return this.#saved.close()
  }

  #ask(chain: Listed): Promise<Signing> {
    const { publisher } = chain
    const asking = this.#asking.get(publisher) ?? this.#learn(chain).finally(() => this.#asking.delete(publisher))
    this.#asking.set(publisher, asking)
    return asking
  }

  async #learn(chain: Listed): Promise<Signing> {
    const { publisher } = chain
    const saved = this.#saved.values.get(publisher)
    const told = (await this.#askPublisher(publisher)) ?? (await this.#askSeeds(publisher)) ?? (await this.#askHolders(chain))
    // Seeds without a record may have been restored from a backup, so a saved key counts more.
    const isNews = typeof told === 'object' && (told.key !== saved?.key || told.certificate !== undefined)
    const kept = isNews ? told : told === 'older' ? undefined : saved
    if (kept?.key !== saved?.key || kept?.certificate !== saved?.certificate)
      void this.#saved.set(publisher, kept).catch((error: unknown) => this.#note(publisher, error))
    const signing = kept === undefined && (told === 'older' || told === 'machine') ? 'unsigned' : keyOf(kept)
    remember(this.#known, publisher, { signing, askedAt: this.#host.time.now() }, MAX_KNOWN)
    return signing
  }

  /** `older` if the publisher does not know the call. */
  async #askPublisher(name: string): Promise<SavedKey | 'older' | undefined> {
    const { calls, directory } = this.#host
    if (!directory.isUp(name)) return undefined
    return calls
      .call({ name }, CHAIN_KEY, { name }, { timeoutMs: TIMEOUT_MS })
      .then((certificate) => (certificate === null ? undefined : savedOf(certificate)))
      .catch(ifTooOld(CHAIN_KEY, () => 'older' as const))
      .catch((error: unknown) => this.#note(name, error))
  }

  /** `machine` for a name without a record of a key, which a seed has given out. A seed of 0.6.0 cannot tell, so any name counts there. */
  async #askSeeds(name: string): Promise<SavedKey | 'older' | 'machine' | undefined> {
    const { calls } = this.#host
    const seeds = calls.seeds()
    const first = Math.floor(Math.random() * seeds.length)
    let fallback: 'machine' | undefined
    for (const seed of [...seeds.slice(first), ...seeds.slice(0, first)]) {
      const answer = await calls
        .call(seed, TRUST_KEY, { name }, { timeoutMs: SEED_TIMEOUT_MS, needsSeedRole: true })
        .catch(ifTooOld(TRUST_KEY, () => void (fallback = 'machine')))
        .catch((error: unknown) => this.#note(seed.name, error))
      if (answer === undefined) continue
      const { key, isMachine } = answer
      if (key === undefined) return isMachine ? 'machine' : undefined
      return key === '' ? 'older' : { key }
    }
    return fallback
  }

  async #askHolders({ publisher, head }: Listed): Promise<SavedKey | undefined> {
    const { calls, directory } = this.#host
    if (this.#saved.values.has(publisher)) return undefined
    const ask = async (name: string): Promise<SavedKey> => {
      const certificate = await calls.call({ name }, CHAIN_KEY, { name: publisher }, { timeoutMs: TIMEOUT_MS })
      if (certificate === null || this.#signer.memberIn(certificate) !== publisher) throw new Error('no certificate of the publisher')
      return savedOf(certificate)
    }
    return Promise.any(directory.replicas(publisher, head).map(ask)).catch((error: unknown) => this.#note(publisher, error))
  }

  #note(member: string, error: unknown): undefined {
    this.#host.log.debug({ member, reason: asPolycastError(error).message }, "a publisher's key was not found or not saved")
  }
}

function savedOf(certificate: string): SavedKey {
  return { key: new X509Certificate(certificate).publicKey.export({ type: 'spki', format: 'der' }).toString('base64'), certificate }
}

function keyOf(saved: SavedKey | undefined): KeyObject | undefined {
  try {
    const key = saved && createPublicKey({ key: Buffer.from(saved.key, 'base64'), format: 'der', type: 'spki' })
    return key?.asymmetricKeyType === 'ec' ? key : undefined
  } catch {
    return undefined // A member that registers a broken key harms only its own topics.
  }
}

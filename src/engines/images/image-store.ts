/** The base class of the places where engines keep images. They are reached through the engine's own client. */
import { open, rm } from 'node:fs/promises'
import type { EngineName } from '../engine.ts'
import { EngineFailure, type Refusal } from '../setup-failure.ts'
import { runClient, type ClientResult } from './engine-client.ts'

/** Makes the archive to load. `hybrid` is an OCI layout with docker's `manifest.json`, and `docker` has only that file. */
export type MakeArchive = (format: 'hybrid' | 'docker') => AsyncIterable<Uint8Array>

export interface Loaded {
  /** Another image that the engine still finds first by the short name of a loaded one. */
  readonly shadowedBy?: string
}

/** The reason why an engine cannot be used. */
export interface Obstacle {
  readonly reason: string
  readonly variant?: Extract<Refusal, { code: 'engine-unusable' }>['params']['variant']
  /** The engine runs, so containers are likely to use it, and no other engine should take its place. */
  readonly isRunning: boolean
}

/** The time limit for a short command, which is long enough for a busy engine. */
const ANSWER_MS = 60_000
/** How long a load or save may stay silent. Docker copies a whole image before it writes the first byte of its archive. */
const TRANSFER_SILENCE_MS = 15 * 60_000

export abstract class ImageStore {
  readonly engine: EngineName
  readonly #client: readonly [string, ...string[]]
  readonly #signal: AbortSignal | undefined

  /** `client` has the program's path, and the flags of all its commands. */
  constructor(engine: EngineName, client: readonly [string, ...string[]], signal: AbortSignal | undefined) {
    this.engine = engine
    this.#client = client
    this.#signal = signal
  }

  /** Undefined if the engine answers this user. */
  abstract obstacle(): Promise<Obstacle | undefined>
  /** Resolves when the engine lists the images. Errors: engine-failed. */
  abstract load(archive: MakeArchive): Promise<Loaded>
  /** False if the engine does not have the image. Errors: engine-failed. */
  abstract save(image: string, file: string): Promise<boolean>

  /** Runs a short command, which may fail. */
  protected ask(...args: readonly string[]): Promise<ClientResult> {
    return runClient([...this.#client, ...args], { silenceMs: ANSWER_MS, signal: this.#signal })
  }

  /** Runs a command that reads an archive, and returns its output. */
  protected async feed(args: readonly string[], input: AsyncIterable<Uint8Array>): Promise<string> {
    const { output, error } = await runClient([...this.#client, ...args], { input, silenceMs: TRANSFER_SILENCE_MS, signal: this.#signal })
    if (error !== undefined) throw this.failure('load', error)
    return output
  }

  /** Runs a command that writes an archive. After a failure there is no file. */
  protected async drain(args: readonly string[], file: string): Promise<ClientResult> {
    const handle = await open(file, 'w', 0o600)
    let result: ClientResult | undefined
    try {
      result = await runClient([...this.#client, ...args], { outputFile: handle.fd, silenceMs: TRANSFER_SILENCE_MS, signal: this.#signal })
      return result
    } finally {
      await handle.close()
      if (result === undefined || result.error !== undefined) await rm(file, { force: true })
    }
  }

  protected failure(verb: 'load' | 'save' | 'pin', reason: string): EngineFailure {
    return new EngineFailure({ code: 'engine-failed', params: { engine: this.engine, action: `${verb} the image`, reason } })
  }
}

export function unusable(engine: EngineName, { reason, variant }: Obstacle): EngineFailure {
  return new EngineFailure({ code: 'engine-unusable', params: { engine, reason, variant } })
}

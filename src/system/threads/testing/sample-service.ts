/** A service for the tests of threads. `sample.worker.ts` serves it. */
import { threadId } from 'node:worker_threads'
import { unlessAborted } from '../../waiting.ts'
import { fail } from '../../errors.ts'
import { handOver, type Remote } from '../thread-port.ts'

export interface SampleOwner {
  name(): string
}

/** How the start goes. */
export type SampleSettings = 'works' | 'refuses' | 'exits'

export class SampleService {
  readonly texts: { upper(text: string): string } = { upper: (text) => text.toUpperCase() }
  readonly #settings: SampleSettings
  readonly #owner: Remote<SampleOwner>
  readonly #notes: Uint8Array[] = []
  #answer: ((question: string) => Promise<string>) | undefined

  constructor(settings: SampleSettings, owner: Remote<SampleOwner>) {
    this.#settings = settings
    this.#owner = owner
  }

  async start(): Promise<number> {
    if (this.#settings === 'refuses') throw fail('address-in-use', { address: '127.0.0.1:1', purpose: 'gossip' })
    if (this.#settings === 'exits') this.exit()
    return 7
  }

  threadId(): number {
    return threadId
  }

  async greet(): Promise<string> {
    return `hello ${await this.#owner.call('name')}`
  }

  /** Asks the function of this call, or else that of the last one. */
  ask(question: string, answer?: (question: string) => Promise<string>): Promise<string> {
    return (this.#answer = answer ?? this.#answer)!(question)
  }

  note(bytes: Uint8Array): void {
    this.#notes.push(bytes)
  }

  /** Gives the notes away through the callback, and returns how many bytes are left here. */
  takeNotes(onNote: (bytes: Uint8Array) => void): number {
    for (const bytes of this.#notes) onNote(handOver(bytes, [bytes.buffer]))
    return this.#notes.splice(0).reduce((sum, { length }) => sum + length, 0)
  }

  /** Reports its beginning, waits until the signal aborts, and reports its end. */
  async wait(onStep: (step: string) => void, signal?: AbortSignal): Promise<void> {
    onStep('began')
    await unlessAborted(new Promise(() => undefined), signal).finally(() => onStep('ended'))
  }

  uncopyable(_value?: unknown): symbol {
    return Symbol('no thread can copy this')
  }

  exit(): void {
    process.exit(3)
  }

  close(): void {
    this.#notes.length = 0
  }
}

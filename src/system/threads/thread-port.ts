/**
 * The one way in which threads talk: each side serves an object, and the other side calls that object's public methods by name.
 * The served class is the protocol, so the compiler checks both ends and there is no table of messages to keep.
 *
 * Arguments and results are copied by `postMessage`, and errors arrive as PolycastErrors. Three kinds of argument are special:
 *
 * - A function is a callback. The other thread can call it until the call ends or is aborted. It returns nothing.
 *   One that is marked by `lend` returns a promise of its result instead, which rejects with `cancelled` once the call has ended.
 * - An AbortSignal, one per call, aborts a signal in the other thread with `cancelled`. The method decides how the call then ends.
 * - A value marked by `handOver` moves its buffers to the other thread without a copy. Results and arguments of callbacks can, too.
 *
 * They must be arguments themselves, not fields of one. Messages arrive in the order in which they were sent.
 */
import type { MessagePort, Worker } from 'node:worker_threads'
import { onAbort } from '../waiting.ts'
import { asPolycastError, deserialiseError, fail, serialiseError, type ErrorBody, type PolycastError } from '../errors.ts'

/** The names of the methods of `T`. */
export type MethodName<T> = { [Name in keyof T]: T[Name] extends (...args: never[]) => unknown ? Name : never }[keyof T] & string
export type ArgumentsOf<Method> = Method extends (...args: infer Arguments) => unknown ? Arguments : never
export type ResultOf<Method> = Method extends (...args: never[]) => infer Result ? Awaited<Result> : never

/** An object that another thread serves. */
export interface Remote<T> {
  /** Calls a method. Rejects with the method's error, with the reason for a crash of the thread, or with `shutting-down`. */
  call<Name extends MethodName<T>>(method: Name, ...args: ArgumentsOf<T[Name]>): Promise<ResultOf<T[Name]>>
  /** Calls a method without an answer, a callback or a signal. An error in it is a crash of the other thread. */
  tell<Name extends MethodName<T>>(method: Name, ...args: ArgumentsOf<T[Name]>): void
}

interface Target {
  /** A property of the served object that has the method; undefined for the object itself. */
  readonly part: string | undefined
  readonly method: string
  readonly args: unknown[]
  /** For a lent function: the call that it came with. `method` is then its position among the arguments. */
  readonly lentBy?: number
}

interface CallMessage extends Target {
  readonly type: 'call'
  /** Each side numbers its own calls. */
  readonly id: number
  /** Positions of the arguments that stayed behind. `signalAt` is -1 without a signal. */
  readonly callbacksAt: readonly number[]
  readonly lentAt: readonly number[]
  readonly signalAt: number
  readonly isAborted: boolean
}

type Message =
  | CallMessage
  | ({ readonly type: 'tell' } & Target)
  | { readonly type: 'ping' }
  | { readonly type: 'abort'; readonly id: number }
  | { readonly type: 'callback'; readonly id: number; readonly at: number; readonly args: unknown[] }
  | { readonly type: 'result'; readonly id: number; readonly result: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: ErrorBody }

/** A call of this side that has no answer yet. */
interface Pending {
  /** The callbacks and the signal, at their positions among the arguments. */
  readonly kept: readonly unknown[]
  readonly signal: AbortSignal | undefined
  readonly resolve: (result: never) => void
  readonly reject: (error: PolycastError) => void
  readonly unlisten: () => void
}

type Callable = (...args: unknown[]) => unknown
type Port = MessagePort | Worker

const handedOver = new WeakMap<object, readonly ArrayBufferLike[]>()

/** Marks a value so that sending it moves these buffers to the other thread. They are empty in this thread afterwards. */
export function handOver<T extends object>(value: T, buffers: readonly ArrayBufferLike[]): T {
  handedOver.set(value, buffers)
  return value
}

const lent = new WeakSet<object>()

/** Marks a function so that the other thread gets its results. */
export function lend<T extends (...args: never[]) => Promise<unknown>>(work: T): T {
  lent.add(work)
  return work
}

/** One end of the connection between two threads. */
export class ThreadPort {
  /** The object whose methods the other thread calls. */
  served: object
  readonly #port: Port
  readonly #pending: Map<number, Pending> = new Map()
  /** Running calls of the other side that came with a signal. */
  readonly #aborts: Map<number, AbortController> = new Map()
  #nextId = 1
  #isEnded = false

  constructor(port: Port, served: object) {
    this.#port = port
    this.served = served
    port.on('message', (message: Message) => this.#receive(message))
  }

  /** The object that the other thread serves, or its property `part`. */
  remote<T>(part?: string): Remote<T> {
    return {
      call: (method, ...args) => this.#call({ part, method, args }),
      tell: (method, ...args) => this.#post({ type: 'tell', part, method, args }, args),
    }
  }

  /** Sends a message that does nothing. */
  ping(): void {
    this.#post({ type: 'ping' })
  }

  /** Rejects all pending calls with `error`. Later calls reject with `shutting-down`. */
  end(error: PolycastError): void {
    this.#isEnded = true
    for (const id of this.#pending.keys()) this.#take(id)?.reject(error)
  }

  #call({ part, method, args, lentBy }: Target): Promise<never> {
    if (this.#isEnded) return Promise.reject(fail('shutting-down', {}))
    const id = this.#nextId++
    const callbacksAt = args.flatMap((value, at) => (typeof value === 'function' ? at : []))
    const lentAt = callbacksAt.filter((at) => lent.has(args[at] as Callable))
    const signalAt = args.findIndex((value) => value instanceof AbortSignal)
    const signal = args[signalAt] as AbortSignal | undefined
    const stays = (at: number): boolean => at === signalAt || callbacksAt.includes(at)
    const kept = args.map((value, at) => (stays(at) ? value : undefined))
    const sent = args.map((value, at) => (stays(at) ? undefined : value))
    try {
      this.#post(
        { type: 'call', id, part, method, lentBy, args: sent, callbacksAt, lentAt, signalAt, isAborted: signal?.aborted === true },
        sent,
      )
    } catch (error) {
      return Promise.reject(asPolycastError(error))
    }
    const unlisten = onAbort(signal, () => this.#post({ type: 'abort', id }))
    return new Promise((resolve, reject) => this.#pending.set(id, { kept, signal, resolve, reject, unlisten }))
  }

  #post(message: Message, values: readonly unknown[] = []): void {
    if (this.#isEnded) return
    const buffers = values.flatMap((value) => handedOver.get(value as object) ?? [])
    this.#port.postMessage(message, buffers as ArrayBuffer[])
  }

  #receive(message: Message): void {
    switch (message.type) {
      case 'call':
        return void this.#serve(message)
      case 'tell':
        return void this.#invoke(message)
      case 'ping':
        return
      case 'abort':
        return this.#abort(message.id)
      case 'callback': {
        const pending = this.#pending.get(message.id)
        if (pending === undefined || pending.signal?.aborted === true) return
        return void (pending.kept[message.at] as Callable)(...message.args)
      }
      case 'result':
        return this.#take(message.id)?.resolve(message.result as never)
      case 'error':
        return this.#take(message.id)?.reject(deserialiseError(message.error))
    }
  }

  #take(id: number): Pending | undefined {
    const pending = this.#pending.get(id)
    this.#pending.delete(id)
    pending?.unlisten()
    return pending
  }

  async #serve(call: CallMessage): Promise<void> {
    const { id, args, callbacksAt, lentAt, signalAt } = call
    for (const at of callbacksAt) args[at] = (...values: unknown[]) => this.#post({ type: 'callback', id, at, args: values }, values)
    for (const at of lentAt)
      args[at] = (...values: unknown[]) => this.#call({ part: undefined, method: String(at), args: values, lentBy: id })
    if (signalAt >= 0) {
      const abort = new AbortController()
      this.#aborts.set(id, abort)
      args[signalAt] = abort.signal
      if (call.isAborted) this.#abort(id)
    }
    try {
      const result = await this.#invoke(call)
      this.#post({ type: 'result', id, result }, [result])
    } catch (error) {
      this.#post({ type: 'error', id, error: serialiseError(error) })
    } finally {
      this.#aborts.delete(id)
    }
  }

  #abort(id: number): void {
    this.#aborts.get(id)?.abort(fail('cancelled', { reason: 'it is not wanted any more' }))
  }

  #invoke({ part, method, args, lentBy }: Target): unknown {
    const served = lentBy === undefined ? this.served : this.#pending.get(lentBy)?.kept
    if (served === undefined) throw fail('cancelled', { reason: 'it has ended' })
    const target = part === undefined ? served : (served as Record<string, unknown>)[part]
    return (target as Record<string, Callable>)[method]!(...args)
  }
}

/** Gives a class the methods of another object, usually one in another thread. Each method is then written and documented only once. */
import type { ArgumentsOf, MethodName, Remote, ResultOf } from './thread-port.ts'

/** The methods of `T` as another thread sees them: each returns a promise. */
export type Methods<T> = {
  [Name in keyof T as Name extends MethodName<T> ? Name : never]: (...args: ArgumentsOf<T[Name]>) => Promise<ResultOf<T[Name]>>
}

type Call = (method: string, ...args: unknown[]) => Promise<unknown>

/** A base class that passes a call of any method that its subclass lacks to `call`. The subclass's own members cost nothing more. */
export const Forwarder = class Base {
  readonly #call: Call

  constructor(call: Call) {
    this.#call = call
  }

  static {
    const get = (plain: object, name: string | symbol, self: Base): unknown => {
      // With a `then`, the object would pass for a promise.
      if (typeof name === 'symbol' || name === 'then' || name in plain) return Reflect.get(plain, name, self)
      return (...args: unknown[]) => self.#call(name, ...args)
    }
    Object.setPrototypeOf(this.prototype, new Proxy({}, { get }))
  }
} as unknown as new <Served>(call: Remote<Served>['call']) => Methods<Served>

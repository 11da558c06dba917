/**
 * The part of the WebAssembly API that core needs. Browsers, Node, Deno and Bun all have it, but neither TypeScript's base types nor Node's
 * declare it.
 */
interface WebAssemblyLike {
  readonly Module: new (bytes: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: unknown }
}

declare const WebAssembly: WebAssemblyLike | undefined

/** Returns the exports of a WebAssembly module. Throws if it cannot be instantiated. */
export type Instantiate = (bytes: Uint8Array) => unknown

const modules: WeakMap<Uint8Array, object> = new WeakMap()

/** Compiles each array only once, however many instances there are. Throws if WebAssembly is missing or refuses the bytes. */
export function instantiateHere(bytes: Uint8Array): unknown {
  if (typeof WebAssembly === 'undefined') throw new Error('no WebAssembly')
  const module = modules.get(bytes) ?? new WebAssembly.Module(bytes)
  modules.set(bytes, module)
  return new WebAssembly.Instance(module).exports
}

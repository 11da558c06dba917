/** WebAssembly, which browsers, Node, Deno and Bun share: all that core needs of it, as neither the language's types nor Node's have it. */
interface WebAssemblyLike {
  readonly Module: new (bytes: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: unknown }
}

declare const WebAssembly: WebAssemblyLike | undefined

/** Gives the exports of a WebAssembly module; throws where that cannot be. */
export type Instantiate = (bytes: Uint8Array) => unknown

const modules: WeakMap<Uint8Array, object> = new WeakMap()

/** Compiles the same array once, however many instances there are. Throws where there is no WebAssembly, or it refuses the bytes. */
export function instantiateHere(bytes: Uint8Array): unknown {
  if (typeof WebAssembly === 'undefined') throw new Error('no WebAssembly')
  const module = modules.get(bytes) ?? new WebAssembly.Module(bytes)
  modules.set(bytes, module)
  return new WebAssembly.Instance(module).exports
}

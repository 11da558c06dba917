/**
 * Loads the packages of native addons. A thread may start long after the process, when an upgrade has moved or replaced the installation,
 * or when no file descriptor is free. So the main thread notes the path of each addon that it loads, and later threads ask the system for
 * that path. glibc answers with the library that the process already has, and opens no file.
 *
 * Those threads get the addon's own exports, without the package's JavaScript. Callers must use nothing that the package adds.
 */
import { createRequire } from 'node:module'
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads'

/** Returns the exports of a package that wraps one addon. Throws as `require` does. */
export function loadAddon(name: string): unknown {
  const key = `polycast.addon.${name}`
  const known = isMainThread ? undefined : (getEnvironmentData(key) as string | undefined)
  const shared = known === undefined ? undefined : open(known)
  if (shared !== undefined) return shared
  const require = createRequire(import.meta.url)
  const loaded = require(name) as { default?: unknown }
  const own = loaded.default ?? loaded
  const path = Object.keys(require.cache).find((file) => file.endsWith('.node') && require.cache[file]?.exports === own)
  if (isMainThread && path !== undefined) setEnvironmentData(key, path)
  return loaded
}

/** An addon is opened once in each thread, as `require` would do. */
const opened: Map<string, object> = new Map()

function open(path: string): object | undefined {
  try {
    if (!opened.has(path)) {
      const addon = { exports: {} }
      process.dlopen(addon, path)
      opened.set(path, addon.exports)
    }
    return opened.get(path)
  } catch {
    // Other C libraries open the file again, which may be gone. The package is then looked for anew.
    return undefined
  }
}

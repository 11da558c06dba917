/** Calls the functions of a module in a process of its own on a host of the testbed. That process runs this file, too. */
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { onHost, within } from './bed.mjs'

const self = fileURLToPath(import.meta.url)
const CALL_LIMIT_MS = 120_000

/** Starts the process, and adds it to `processes`. It takes one call at a time. */
export function remote(k, module, processes) {
  const child = onHost(k, [process.execPath, self, module.href], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  const call = async (name, ...args) => {
    child.send({ name, args })
    const [{ result }] = await within(CALL_LIMIT_MS, `${name} did not end`, once(child, 'message'))
    return result
  }
  processes.push({ child })
  return { child, call }
}

if (process.argv[1] === self)
  process.on('message', async ({ name, args }) => process.send({ result: await (await import(process.argv[2]))[name](...args) }))

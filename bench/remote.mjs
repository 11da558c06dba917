/** Calls the functions of a module in a process of its own on a host of the testbed. That process runs this file, too. */
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { onHost, within } from './bed.mjs'

const self = fileURLToPath(import.meta.url)
const CALL_LIMIT_MS = 120_000

/** Starts the process, and adds it to `processes`. It takes one call at a time, which rejects if the function throws. */
export function remote(k, module, processes) {
  const child = onHost(k, [process.execPath, self, module.href], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  const call = async (name, ...args) => {
    child.send({ name, args })
    const [{ result, error }] = await within(CALL_LIMIT_MS, `${name} did not end`, once(child, 'message'))
    if (error !== undefined) throw new Error(`${name} on h${k}: ${error}`)
    return result
  }
  processes.push({ child })
  return { child, call }
}

async function answer({ name, args }) {
  try {
    process.send({ result: await (await import(process.argv[2]))[name](...args) })
  } catch (error) {
    process.send({ error: error.stack })
  }
}

if (process.argv[1] === self) process.on('message', answer)

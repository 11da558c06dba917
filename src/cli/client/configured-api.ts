/** Finds the API of this machine's agent if the configuration file has moved it. */
import { readSavedText } from './saved-text.ts'

/** Loading a configuration takes longer than most commands, so it is done only for a file that mentions the API's address. */
const MOVES_API = /^[^#\n]*http.?(?:port|bind)/im

/** Returns undefined if the API is at its usual address, or the file cannot be used. */
export async function configuredApi(): Promise<string | undefined> {
  const { findConfigFile } = await import('../../agent/operations/config/config-path.ts')
  const file = findConfigFile({ environment: process.env })
  try {
    if (file === undefined || !MOVES_API.test(await readSavedText(file))) return undefined
    const { apiOf, loadLocalConfig } = await import('../../agent/operations/config/load.ts')
    // The agent may have been started with --insecure, and its file is then valid only with that flag.
    const { config } = await loadLocalConfig({}, { flags: { insecure: 'true' } })
    return config.httpPort === 0 ? undefined : apiOf(config)
  } catch {
    return undefined // A fault in the file must not lock the operator out of an agent that still runs. The agent reports it.
  }
}

/** Reads the file of the option `registries-file`. */
import { LineCounter, parseDocument } from 'yaml'
import { explainError } from '../../../../system/errno.ts'
import { fail, isPolycastError } from '../../../../system/errors.ts'
import type { Clock } from '../../../../system/time/clock.ts'
import { readHost, type SettingsSource } from './build-route.ts'
import { checkSettings } from './settings-schema.ts'
import { WatchedFiles } from './watched-files.ts'

/** It also tries the files that the settings name, so that a slip shows at the start and not at a pull. Errors: config-invalid. */
export function readOperatorSettings(path: string, clock: Clock): SettingsSource {
  const invalid = (reason: string): Error =>
    fail('config-invalid', { key: 'registries-file', value: path, where: 'the file itself', reason })
  const files = new WatchedFiles(clock)
  const state = files.read(path)
  if ('error' in state) throw invalid(explainError(state.error))
  const lineCounter = new LineCounter()
  // Pretty errors quote the line, which may hold a secret header.
  const document = parseDocument(state.text, { lineCounter, prettyErrors: false, merge: true })
  const [error] = document.errors
  if (error !== undefined) throw invalid(`line ${lineCounter.linePos(error.pos[0]).line}: ${error.message}`)
  try {
    const settings = checkSettings(document.toJS() ?? { registries: {} })
    if (typeof settings === 'string') throw new Error(settings)
    for (const registry of Object.values(settings.registries))
      for (const entry of [registry, ...(registry.upstreams ?? [])]) readHost(files, [{ entry, file: path }])
    return { ...settings, path }
  } catch (raw) {
    throw invalid(isPolycastError(raw) ? String(raw.params['reason']) : (raw as Error).message)
  }
}

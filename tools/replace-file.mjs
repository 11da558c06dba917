// Writes an output of the build. Running agents and tests may still read the old file, so it is replaced by a rename and not overwritten.

import { renameSync, writeFileSync } from 'node:fs'

/** @param {string} file @param {string} text */
export function replaceFile(file, text, mode = 0o644) {
  const staged = `${file}-${process.pid}`
  writeFileSync(staged, text, { mode })
  renameSync(staged, file)
}

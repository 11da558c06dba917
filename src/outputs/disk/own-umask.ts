/**
 * Reads this process's umask. `process.umask()` does that by setting it to 0 for a moment, and a file that another thread creates in that
 * moment is writable by all users.
 */
import { readFileSync } from 'node:fs'

let ofShell: number | undefined

/** Linux gives the present value. Elsewhere a shell is asked, once. If that fails too, the result is the strict 0o077. */
export function ownUmask(): number {
  if (process.platform === 'win32') return 0
  return octalIn(() => readFileSync('/proc/self/status', 'latin1'), /^Umask:\s+(\d+)$/m) ?? (ofShell ??= octalIn(askShell, /\d+/) ?? 0o077)
}

function askShell(): string {
  return process.getBuiltinModule('node:child_process').execFileSync('/bin/sh', ['-c', 'umask'], { encoding: 'latin1' })
}

function octalIn(read: () => string, pattern: RegExp): number | undefined {
  try {
    const digits = pattern.exec(read())?.at(-1)
    return digits === undefined ? undefined : Number.parseInt(digits, 8)
  } catch {
    return undefined // The system has no such file or program.
  }
}

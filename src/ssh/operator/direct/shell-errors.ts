/** Turns the complaints of a host's tools into the failures of an output, so that both ways give the same errors. */
import { notWritable, OutputFailure } from '../../../system/failures.ts'
import { lastWords } from '../../shared/login-failure.ts'
import type { Answer } from './host-shell.ts'

/** The words of strerror(3) in glibc, musl and the BSDs. */
const ERRNOS: readonly (readonly [errno: string, words: RegExp])[] = [
  ['ENOSPC', /No space left/i],
  ['EDQUOT', /quota exceeded/i],
  ['EROFS', /Read-only file system/i],
  ['EACCES', /Permission denied/i],
  ['EPERM', /Operation not permitted/i],
]

/** The failure of a script that has changed, or tried to change, `path`. */
export function failureIn({ code, words }: Answer, path: string): OutputFailure {
  const [errno] = ERRNOS.find(([, pattern]) => pattern.test(words)) ?? []
  return errno === undefined ? notWritable(path, lastWords(words) || `a command has exited with ${code}`) : errnoAt(errno, path)
}

export function denied(path: string): OutputFailure {
  return errnoAt('EACCES', path)
}

function errnoAt(code: string, path: string): OutputFailure {
  return OutputFailure.at(path, Object.assign(new Error(code), { code, syscall: 'write' }))
}

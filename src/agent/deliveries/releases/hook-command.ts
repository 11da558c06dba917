/** Keeps the relative programs of a hook working, although the hook runs in the folder of a release and not in the agent's. */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { shellWord } from '../../../core/lib/escaped-text.ts'

/** Quoted text, a separator of commands, or a word. */
const TOKEN = /(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s;&|()<>'"\\])+|[;&|(\n]/gs
/** After these words the next one is still the program. */
const PREFIX = /^(?:\w+=.*|exec|env|nohup|nice|time|command|sudo|if|then|else|elif|while|until|do|!|\{)$/s
/** After these programs the next word is a script, unless it is a flag. */
const INTERPRETER = /^(?:\.|source|(?:.*\/)?(?:(?:ba|da|z)?sh|node|python[\d.]*|perl|ruby|php))$/

/** If a relative program or script is a file in `directory`, its path is made absolute. Others are found in the hook's own folder. */
export function anchored(script: string, directory: string): string {
  let expected: 'program' | 'script' | 'argument' = 'program'
  return script.replaceAll(TOKEN, (token) => {
    const role = expected
    const word = token.replace(/^(['"])(.*)\1$/s, '$2')
    if (/^[;&|(\n]$/.test(token)) expected = 'program'
    else if (role === 'program' && !PREFIX.test(token)) expected = INTERPRETER.test(word) ? 'script' : 'argument'
    else if (role === 'script' && !token.startsWith('-')) expected = 'argument'
    const isPath = role === 'script' || (role === 'program' && word.includes('/'))
    return isPath && !word.startsWith('/') && isFile(resolve(directory, word)) ? `${shellWord(directory)}/${token}` : token
  })
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false // The word names nothing that this user can reach.
  }
}

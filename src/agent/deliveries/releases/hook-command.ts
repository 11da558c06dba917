/** Prepares the command of a hook for the shell. It runs in the folder of a release, but may name programs in the agent's directory. */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { pooled } from '../../../system/mounts/pool-calls.ts'

/** Quoted text, a separator of commands, or a word. */
const TOKEN = /(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s;&|()<>'"\\])+|[;&|()\n]/gs
/** After these words the next one is still the program. */
const PREFIX = /^(?:\w+=.*|exec|env|nohup|nice|time|command|sudo|if|then|else|elif|while|until|do|!|\{)$/s
/** After these programs the next word is a script, unless it is a flag. */
const INTERPRETER = /^(?:\.|source|(?:.*\/)?(?:(?:ba|da|z)?sh|node|python[\d.]*|perl|ruby|php))$/

/** A command of several lines ends at the first one that fails, as in CI systems. Otherwise only its last line would count. */
export function stoppingAtFailure(command: string): string {
  return /(?<!\\)\n/.test(command.trim()) ? `set -e; ${command}` : command
}

/** The relative programs and scripts of a command that are files in `directory`. */
export function programsIn(script: string, directory: string): string[] {
  return relativePrograms(script).flatMap(({ word }) => (isFile(resolve(directory, word)) ? word : []))
}

/** Those of `programsIn(…, directory)` for which the release in `folder` has another file of the same name. */
export async function alsoInRelease(programs: readonly string[], directory: string, folder: string): Promise<string[]> {
  const found: string[] = []
  for (const word of programs) {
    // A path that cannot be reached names no program.
    const [own, released] = await Promise.all([directory, folder].map((top) => pooled.stat(`${top}/${word}`).catch(() => undefined)))
    if (released?.isFile() === true && (released.ino !== own?.ino || released.dev !== own.dev)) found.push(word)
  }
  return found
}

/** Makes the paths of these programs absolute, below `directory`. Others are found in the hook's own folder. */
export function anchored(script: string, directory: string, programs: readonly string[]): string {
  return relativePrograms(script)
    .filter(({ word }) => programs.includes(word))
    .reduceRight((text, { at }) => `${text.slice(0, at)}${shellWord(directory)}/${text.slice(at)}`, script)
}

/** Programs behind a `cd` do not count until its subshell ends, because the command has chosen their directory. */
function relativePrograms(script: string): { word: string; at: number }[] {
  const found: { word: string; at: number }[] = []
  let expected: 'program' | 'script' | 'argument' = 'program'
  let hasMoved = false
  for (const { 0: token, index: at } of script.matchAll(TOKEN)) {
    const role = expected
    const word = token.replace(/^(['"])(.*)\1$/s, '$2')
    if (token === ')') hasMoved = false
    else if (/^[;&|(\n]$/.test(token)) expected = 'program'
    else if (role === 'program' && !PREFIX.test(token)) expected = INTERPRETER.test(word) ? 'script' : 'argument'
    else if (role === 'script' && !token.startsWith('-')) expected = 'argument'
    hasMoved ||= role === 'program' && token === 'cd'
    const isPath = role === 'script' || (role === 'program' && word.includes('/'))
    if (isPath && !hasMoved && !word.startsWith('/')) found.push({ word, at })
  }
  return found
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false // The word names nothing that this user can reach.
  }
}

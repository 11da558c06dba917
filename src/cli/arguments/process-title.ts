/** Takes the arguments out of the list of processes, because any of them may be a secret. */
import { ARGUMENTS_VARIABLE, hiddenArguments, revealedArguments } from '../../core/lib/secrets/hidden-arguments.ts'

/** Hides the arguments of this process, and returns all of them. An agent with a secret starts again under the same process id. */
export function hideOwnArguments(argv: readonly string[]): readonly string[] {
  const [, script = '', command = '', ...shown] = argv
  if (command !== 'agent') {
    // On Windows the title is that of the console.
    if (process.platform !== 'win32') process.title = `polycast ${/^[a-z]+$/.test(command) ? command : ''}`.trim()
    return argv
  }
  const args = revealedArguments(shown, process.env[ARGUMENTS_VARIABLE])
  delete process.env[ARGUMENTS_VARIABLE]
  const { variables } = hiddenArguments(shown)
  if (variables[ARGUMENTS_VARIABLE] !== undefined && process.platform !== 'win32') {
    const start = process.getBuiltinModule('node:sea').isSea() ? [] : [...process.execArgv, script]
    process.execve!(process.execPath, [process.execPath, ...start, command], { ...process.env, ...variables })
  }
  // An upgrade starts its program with these.
  if (args !== shown) process.argv.push(...args)
  return [...argv.slice(0, 3), ...args]
}

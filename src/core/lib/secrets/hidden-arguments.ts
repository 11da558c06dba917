/**
 * Keeps the secrets among an agent's arguments out of the list of processes, which every user of the machine can read.
 *
 * An agent cannot overwrite its title, because `polycast restart` reads its arguments to start it again. So an agent with a secret among
 * them gets them in a variable, which only its own user and root can read.
 */
import { TOKEN_LIKE } from './token-like.ts'

/** The variable with the words after `polycast agent`, as JSON. It counts only if the command line has no such words. */
export const ARGUMENTS_VARIABLE = 'POLYCAST_AGENT_ARGUMENTS'

/** A login or a query in a URL, and the ways in which the command of a hook names a secret. */
const SECRET =
  /:\S*@|:\/\/\S*(?:@|\?)|(?:token|secret|passw\w*|key)["']?\s*[=:]|authorization|bearer\s|\s(?:-u|--user|--password|--token)\b/i

/** The words after `agent` and the variables with which an agent gets these arguments. */
export function hiddenArguments(args: readonly string[]): {
  readonly args: readonly string[]
  readonly variables: Record<string, string | undefined>
} {
  const hasSecret = args.some((word) => SECRET.test(word) || (word.includes('://') && word.search(TOKEN_LIKE) >= 0))
  return { args: hasSecret ? [] : args, variables: { [ARGUMENTS_VARIABLE]: hasSecret ? JSON.stringify(args) : undefined } }
}

/** The arguments of an agent, from the words after `agent` and the value of its variable. */
export function revealedArguments(shown: readonly string[], variable: string | undefined): readonly string[] {
  return shown.length > 0 || variable === undefined ? shown : (JSON.parse(variable) as string[])
}

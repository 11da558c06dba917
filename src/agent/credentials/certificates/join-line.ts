/**
 * The line that an operator pastes on a new machine. `echo` is built into every shell, so the token is an argument of no process, and
 * neither `ps` nor sudo's log shows it. The line ends with a flag, so further flags can follow.
 */

/** `seeds` are addresses with commas between them. `command` is the part before them. */
export function joinLine(seeds: string, token: string, command: string = 'polycast join'): string {
  return `echo ${token} | ${command} ${seeds} --token -`
}

/** The seeds that a line names, also in the line of an agent before 0.7.0. */
export function seedsIn(line: string): string | undefined {
  return /\bjoin (\S+)/.exec(line)?.[1]
}

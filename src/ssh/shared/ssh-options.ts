/**
 * The options that keep the operator's configuration of ssh from breaking a session (docs/specs/23-ssh.md §1). ssh takes the first value of
 * an option, so these win over its files, and those in `--ssh-command` win over these.
 */

const OPTIONS = [
  'ClearAllForwardings=yes',
  'PermitLocalCommand=no',
  // A master would take the operator's other sessions with it when it is ended. A master that exists is still used.
  'ControlMaster=no',
  // The cause of a failed login is known only from ssh's words.
  'LogLevel=INFO',
  'ServerAliveInterval=10',
  'ServerAliveCountMax=4',
]

/**
 * The options of OpenSSH 7.6, and then those of 8.7. An ssh that refuses one cannot have it in its files either, so it is started again
 * without. `IgnoreUnknown` would save that start, but would replace the operator's own list, such as `UseKeychain`.
 */
const LATER_OPTIONS = [['RemoteCommand=none'], ['StdinNull=no', 'SessionType=default', 'ForkAfterAuthentication=no']]

export interface OptionWishes {
  /** Lets ssh forward the operator's agent, if it is configured so. scp never forwards it, but a hook may need it. */
  readonly mayForwardAgent?: boolean
  /** How many groups of the later options this ssh knows; by default all. */
  readonly knownGroups?: number
  /** The program that gives ssh the login's password. */
  readonly askpass?: string
}

/** The arguments for ssh. */
export function sshOptions(sshCommand: string, { mayForwardAgent, knownGroups, askpass }: OptionWishes): string[] {
  // sshpass answers the question for a password, which BatchMode would keep ssh from asking.
  const isAnswered = askpass !== undefined || /(?:^|[\s/])sshpass\s/.test(sshCommand)
  return [
    ...OPTIONS,
    ...LATER_OPTIONS.slice(0, knownGroups).flat(),
    `BatchMode=${isAnswered ? 'no' : 'yes'}`,
    // This counts for each method, so `Logins` also ends a login that asks again.
    ...(askpass === undefined ? [] : ['NumberOfPasswordPrompts=1']),
    ...(mayForwardAgent === true ? [] : ['ForwardAgent=no']),
  ].flatMap((option) => ['-o', option])
}

/** If ssh has failed with words that name one of the later options that it was given, returns the number of groups before that one. */
export function groupsKnownBy(words: string, { knownGroups }: OptionWishes): number | undefined {
  const isNamed = (option: string): boolean => words.toLowerCase().includes(option.replace(/=.*/, '').toLowerCase())
  const refused = LATER_OPTIONS.slice(0, knownGroups).findIndex((group) => group.some(isNamed))
  return refused < 0 ? undefined : refused
}

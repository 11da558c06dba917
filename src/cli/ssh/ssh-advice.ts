/** The advice for every error of a command with `--ssh`. It fits hosts without an agent, and proposes no flag that was given. */
import type { ErrorBody } from '../../system/errors.ts'
import { shellWord } from '../../core/lib/escaped-text.ts'
import type { SshFlags } from './ssh-flags.ts'

type Flags = SshFlags & { readonly release?: boolean }

/** Replaces advice that would name the options or commands of an installed agent. */
const ADVICE: Readonly<Record<string, (flags: Flags) => string>> = {
  cancelled: () => 'Run it again: hosts are not sent the files that they have. A release needs another --id, if it had one.',
  'delivery-paused': ({ sudo, sudoUser, release }) => {
    const rights = sudoUser === undefined ? (sudo === true ? ' --sudo' : '') : ` --sudo-user ${shellWord(sudoUser)}`
    const undo = release === true ? ` If there is an earlier release, polycast undo DEST --ssh …${rights} brings it back.` : ''
    return `The other hosts have not switched. Fix the cause and run the command again; --max-failed allows failures, except on the host of --once.${undo}`
  },
  'delivery-partial': () => 'Fix the causes and run the command again: hosts are not sent the files that they have.',
  'delivery-timeout': () => 'Run the command again, perhaps with more time: it goes on where it has stopped.',
  'hook-unknown': () =>
    "This login does not have the release's command, as after a rebuild or a colleague's release. Give it to the undo with --then or --before.",
  'release-history-unreadable': () =>
    'If it belongs to another login, share the destination: chgrp GROUP DEST, chmod 2775 DEST, and one more release by that login. Remove only a damaged file.',
  'path-not-found': () => 'Check the path.',
  'no-space': ({ sshCache }) =>
    `Free space there.${sshCache === undefined ? ' If that is not the disk of the destination, --ssh-cache names a folder on another one.' : ''}`,
  'dest-not-writable': ({ sudo, sudoUser = sudo === true ? 'root' : undefined }) => {
    if (sudoUser === undefined)
      return 'Hosts write as the login user. Give that user access, add --sudo, or log in as another one: USER@HOST.'
    if (sudoUser !== 'root') return `Hosts write as ${sudoUser}. Give that user access.`
    return 'Hosts write as root. Look for a read-only mount, a network file system that maps root to nobody, and an immutable file.'
  },
}

/** Flags that do the same job, so that one stands for the other. */
const TWINS: Readonly<Record<string, string>> = { askPassword: 'passwordFile', passwordFile: 'askPassword', sudo: 'sudoUser' }
/** The ways in which a sentence proposes a flag. "Give another --dest" asks for a new value, and stays. */
const PROPOSAL = /(?:\b[Aa]dd|\b(?:it|them|replaced|anyway) with) --([a-z-]+)|^--([a-z-]+) (?:allows|names|delivers)/g

/** Whether the advice for this code is written for commands over ssh. */
export function hasSshAdvice(code: string): boolean {
  return Object.hasOwn(ADVICE, code)
}

/** `flags` are all options of the command, by their names in camel case. */
export function adviceOverSsh({ code, advice, params }: Pick<ErrorBody, 'code' | 'advice'> & Partial<ErrorBody>, flags: Flags): string {
  const given = new Set(Object.entries(flags).flatMap(([name, value]) => (value === undefined || value === false ? [] : name)))
  const isGiven = ([, first, second]: RegExpExecArray): boolean => {
    const name = (first ?? second!).replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase())
    return given.has(name) || given.has(TWINS[name] ?? '')
  }
  // These refusals are not about the user's rights, and have advice of their own.
  const isOwn = code === 'dest-not-writable' && params?.['variant'] !== undefined
  const sentences = (hasSshAdvice(code) && !isOwn ? ADVICE[code]!(flags) : advice).split(/(?<=\.) (?=[A-Z-])/)
  return sentences.filter((sentence) => ![...sentence.matchAll(PROPOSAL)].some(isGiven)).join(' ')
}

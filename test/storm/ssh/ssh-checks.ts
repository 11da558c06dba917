import type { Violation } from '../checks/violation.ts'
import { checkBuild, checkFiles, checkOutside, checkRights, type Turn } from './disk-checks.ts'
import { checkExit, checkFails, checkList, checkReceipt, checkResume, checkUpdate } from './report-checks.ts'
import { HOSTS, SSH_CHECKS, type Round, type Story } from './story.ts'
import { checkSafety } from './visits.ts'

export type SshViolation = Violation<(typeof SSH_CHECKS)[number]>

const CHECKERS: Readonly<Record<SshViolation['check'], (turn: Omit<Turn, 'host'>) => Iterable<string>>> = {
  loss: onEachHost((turn) => checkSafety('loss', turn)),
  meant: onEachHost((turn) => checkSafety('meant', turn)),
  refusal: onEachHost((turn) => checkSafety('refusal', turn)),
  outside: onEachHost(checkOutside),
  rights: onEachHost(checkRights),
  programs: ({ round: { ran } }) => (ran.length === 0 ? [] : [`root has run ${ran.join(' ')}`]),
  build: onEachHost(checkBuild),
  receipt: onEachHost(checkReceipt),
  exit: checkExit,
  fails: onEachHost(checkFails),
  list: onEachHost(checkList),
  resume: onEachHost(checkResume),
  update: onEachHost(checkUpdate),
  files: onEachHost(checkFiles),
  hang: ({ round }) => checkHang(round),
}

/** Judges a story. Of the violations of one check it gives only the first, since the others mostly follow from it. */
export function violationsIn(story: Story): SshViolation[] {
  return SSH_CHECKS.flatMap((check) => {
    const found = story.rounds.flatMap((round, index) =>
      [...CHECKERS[check]({ story, round, earlier: story.rounds.slice(0, index) })].map((what) => `round ${index + 1}, ${what}`),
    )
    return found.slice(0, 1).map((what) => ({ check, subject: story.name, what }))
  })
}

function onEachHost(check: (turn: Turn) => Iterable<string>): (turn: Omit<Turn, 'host'>) => string[] {
  return (turn) => HOSTS.flatMap((host) => [...check({ ...turn, host })].map((what) => `${host}: ${what}`))
}

function* checkHang({ commands, strays }: Round): Iterable<string> {
  for (const { kind, exit } of commands) if (exit === 'hung') yield `${kind} does not end`
  if (strays.length > 0) yield `these processes do not end: ${strays.join('; ')}`
}

/** Follows a host's links in its shell, and judges them by the rules of every output (outputs/disk/planted.ts). */
import { shellWord } from '../../../core/lib/escaped-text.ts'
import type { Look } from '../../../system/files/look.ts'
import { isToBeReplaced, trustedRealPath, type Machine } from '../../../outputs/disk/planted.ts'
import { errnoName } from '../../../system/failures.ts'
import { HISTORY, RELEASES } from '../../../outputs/release-links.ts'
import { looksOf, targetsIn } from './host-looks.ts'
import type { Answer, HostShell } from './host-shell.ts'
import { NeedsAgent } from './needs-agent.ts'
import { MAX_LINKS } from '../../../system/mounts/hung-disks.ts'

/** Resolves the absolute path `$rest` into `$real`, and looks at each name on the way, and at the histories of releases beside it. */
export const RESOLVING: string = `
real=; links=0; set -- /
while [ -n "$rest" ]; do
  name=\${rest%%/*}; case $rest in */*) rest=\${rest#*/} ;; *) rest= ;; esac
  case $name in '' | .) continue ;; ..) real=\${real%/*}; continue ;; ${RELEASES}) set -- "$@" "$real/${HISTORY}" ;; esac
  [ ! -d "$real/" ] || [ -x "$real/" ] || say closed "$real"
  set -- "$@" "$real/$name"
  if [ -L "$real/$name" ] && [ $((links += 1)) -le ${MAX_LINKS} ]; then
    to=$(readlink "$real/$name"; echo x); to=\${to%?x}; say link "$real/$name"; say target "$to"
    rest=$to/$rest; case $to in /*) real= ;; esac
  else real=$real/$name; fi
done
look "$@"`

/** A host, as far as an answer to `RESOLVING` shows it. `uid` is the user of its shell. */
export function machineIn(answer: Answer, looks: ReadonlyMap<string, Look>, uid: number): Machine {
  const targets = targetsIn(answer)
  return {
    uid,
    lookAt: (path) => Promise.resolve(looks.get(path)),
    linkAt(path) {
      const found = looks.get(path)
      return Promise.resolve(found?.kind === 'symlink' ? { ...found, target: targets.get(path) ?? path } : undefined)
    },
  }
}

/** Refuses the links that may not be followed from `given` to `real`. Rejects with an `OutputFailure` or `NeedsAgent`. */
export async function checkLinks(given: string, real: string, machine: Machine): Promise<void> {
  const found = await trustedRealPath(given, machine).catch((error: unknown) => {
    if (errnoName(error) !== 'ELOOP') throw error
  })
  if (found !== real) throw new NeedsAgent(`the links on the way to ${given} form a loop, or have just changed`)
}

/** Whether root's shell replaces the link at an absolute path. Errors: ssh-lost. */
export async function isReplacedByRoot(shell: HostShell, path: string): Promise<boolean> {
  const step = 'the look at a link'
  const answer = await shell.ask(step, `exec 2>/dev/null; rest=${shellWord(path)}${RESOLVING}`)
  const machine = machineIn(answer, looksOf(shell, step, answer), 0)
  const link = await machine.linkAt(path)
  return link !== undefined && isToBeReplaced(path, link, machine)
}

/**
 * Runs the command of a hook in a host's shell, as agent/deliveries/releases/hooks.ts does: with the same variables, a time limit, and
 * the end of its output. The hook is over when its shell ends, so a daemon that keeps the output open holds nothing up.
 *
 * The script is a pipeline. `waiter` runs the hook, `watchdog` ends it at the timeout, and `reader` sends its output to the operator.
 * None of them is a child of the hook, because a program may wait until it has no child left. The watchdog ends the output with this line:
 *
 *     ending = ( "in-time" / "late" ) " " [ exit-code / signal-name ] " end-of-" MARK LF
 */
import { posix } from 'node:path'
import { stoppingAtFailure } from '../../../agent/deliveries/releases/hook-command.ts'
import type { HookResult } from '../../../agent/deliveries/releases/hook-result.ts'
import { MAX_OUTPUT_BYTES, resultOf, variablesOf, type HookCall } from '../../../agent/deliveries/releases/hooks.ts'
import { NOT_SHOWN, OutputLines } from '../../../agent/deliveries/releases/output-lines.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import type { Listener } from '../../shared/remote-shell.ts'
import { hookWord } from '../../shared/safe-programs.ts'
import type { HostShell } from './host-shell.ts'

export interface DirectHook {
  readonly name: string
  readonly command: string
  readonly timeoutMs: number
}

/** The programs that a hook needs beside those of every delivery. */
export const HOOK_TOOLS = ['sed', 'tail', 'sleep', 'dd'] as const

/** The most output that travels while the hook runs. */
const MAX_SHOWN_BYTES = 2 * 1024 * 1024
const READ_BYTES = 16 * 1024
/** The most paths for one `ln` or `rm`. */
const MAX_BATCH = 100

/** Resolves with the result even if the command fails. `show` gets its lines as they come. Errors: ssh-lost. */
export async function runHook(shell: HostShell, hook: DirectHook, call: HookCall, show?: (lines: string[]) => void): Promise<HookResult> {
  const { name, timeoutMs } = hook
  const end = `end-of-${shell.mark}`
  const parts = [waiter(hook, call, shell.tools.has('setsid')), watchdog(timeoutMs, end), reader(show ? MAX_SHOWN_BYTES : 0, end)]
  const running = `${parts.join('\n')}\n{ waiter 2>&1 | watchdog; } 3>&1 2>/dev/null | reader`
  const script = call.action === 'check' && call.path !== call.dest ? amongSiblings(call, running) : running
  const { prelude } = shell
  const startedAt = performance.now()
  // The hook gets the login's own environment and directory.
  shell.prelude = ''
  const answer = await shell.ask('the hook', script, { ms: timeoutMs }, show && linesBefore(shell.mark, show))
  shell.prelude = prelude
  const [, text, time, code, signal] =
    new RegExp(`^\\n?(.*?)\\n(in-time|late) (\\d*)(\\S*) ${end}`, 's').exec(answer.raw('output')[0] ?? '') ?? []
  if (text === undefined) throw shell.malformed('the hook')
  const result = time === 'late' ? 'timed-out' : code === '0' ? 'done' : 'failed'
  const cause = signal ? { killedBy: `SIG${signal}` } : time === 'in-time' && { exitCode: Number(code) }
  return resultOf(name, { result, output: Buffer.from(text, 'latin1'), ...cause }, startedAt, timeoutMs)
}

/** While `running` runs, the stage of a checked file has symlinks to the destination's siblings, by the rule of file-check.ts. */
function amongSiblings({ path, dest }: HookCall, running: string): string {
  const [directory, stage, own] = [posix.dirname(dest).replace(/\/$/, ''), posix.dirname(path), posix.basename(dest)].map(shellWord)
  const onEntries = (folder: string, test: string, command: string): string => `(set --; for one in ${folder}/* ${folder}/.[!.]*; do
  ${test} || continue
  set -- "$@" "$one"; [ $# -lt ${MAX_BATCH} ] || { ${command}; set --; }
done; [ $# = 0 ] || ${command}) 2>/dev/null`
  const isLinked = `case \${one##*/} in ${own} | .polycast-*) false ;; ${own}*) [ -d "$one" ] ;; *) [ -e "$one" ] ;; esac`
  return [onEntries(directory!, isLinked, `ln -s "$@" ${stage}/`), running, onEntries(stage!, '[ -L "$one" ]', 'rm -f "$@"')].join('\n')
}

/**
 * Runs the hook with its output on descriptor 3, and tells the watchdog of its start, its end and each second. The hook runs in the
 * foreground, because a job in the background ignores SIGINT and SIGQUIT. With setsid it leads a group, which the timeout ends as a whole.
 */
function waiter({ command, timeoutMs }: DirectHook, call: HookCall, hasSetsid: boolean): string {
  const variables = Object.entries(variablesOf(call)).map(([name, value]) => `${name}=${shellWord(value)}`)
  const starting = shellWord('echo began $$ $PPID >&4; exec /bin/sh -c "$1" 4>&-')
  return `hook() {
  export ${variables.join(' ')}
  # shellcheck disable=SC2016
  exec ${hasSetsid ? 'setsid ' : ''}/bin/sh -c ${starting} sh ${hookWord(stoppingAtFailure(command))} 4>&1 >&3 2>&3 3>&-
}
waiter() {
  (sleep ${(timeoutMs % 1000) / 1000} || sleep 1; while echo tick && sleep 1; do :; done) 2>/dev/null 3>&- &
  (hook); echo ended $?
}`
}

/**
 * Sends SIGTERM at the timeout, and SIGKILL a second later. A hook that has changed its user survives both, so the waiter is ended instead.
 * The status 137 may be an exit code or a signal. Only for a signal does the waiter's shell print a line of its own, such as "Killed".
 */
function watchdog(timeoutMs: number, end: string): string {
  // A reading may cut the first mark in two, so a second one follows. BusyBox's sed reads one line ahead, so the last line is empty.
  return String.raw`watchdog() {
  left=${Math.floor(timeoutMs / 1000)} time=in-time pid='' code='' killed=''
  while read -r word first second; do
    case $word in
      began) pid=$first parent=$second ;;
      ended) code=$first; [ "$time" = late ] || break ;;
      tick) [ -z "$pid" ] || case $((left -= 1)) in
        -1) time=late; kill -TERM "-$pid" || kill -TERM "$pid" ;;
        -2) kill -KILL "-$pid" || [ -n "$code" ] || kill -KILL "$pid"; [ -z "$code" ] || break ;;
        -3) [ -n "$code" ] || kill -KILL "$parent"; break ;;
      esac ;;
      *) killed=yes ;;
    esac
  done
  if [ -n "$killed" ] && [ "$code" -gt 128 ] && name=$(kill -l "$code"); then code=$name; fi
  printf '\n%s %s ${end}\n${end}\n\n' "$time" "$code"
}`
}

/**
 * Passes on the first `shownBytes` as they come, and then answers with the end of the output. `read` and `sed` would hold back a progress
 * bar until its line ends, while `dd` returns whatever has arrived. The reader goes on after a lost connection, or the hook would die.
 */
function reader(shownBytes: number, end: string): string {
  // A daemon would die of SIGPIPE at its next line, so `cat` discards what follows the hook's end.
  return String.raw`reader() {
  export LC_ALL=C
  { (trap '' PIPE; exec 2>/dev/null; left=${shownBytes} piece=''
    while [ "$left" -gt 0 ] && piece=$(dd bs=${READ_BYTES} count=1 && echo .) && piece=${'${piece%.}'} && [ -n "$piece" ]; do
      printf %s "$piece"; printf %s "$piece" >&4
      case $piece in *${end}*) break ;; esac
      [ $((left -= ${'${#piece}'})) -gt 0 ] || printf '\n%s' '${NOT_SHOWN}' >&4
    done
    { echo; say output; } >&4; case $piece in *${end}*) ;; *) sed '/${end}/q' ;; esac
  ) | tail -c ${MAX_OUTPUT_BYTES + READ_BYTES + 128}; } 4>&1
  exec 3<&0; cd / && { cat <&3 >/dev/null 2>&1 & }
}`
}

/** Shows the lines of a script's output, up to the first one with the mark. */
function linesBefore(mark: string, show: (lines: string[]) => void): Listener {
  const output = new OutputLines()
  let isOver = false
  return (bytes) => {
    const lines = isOver ? [] : output.push(bytes)
    const endAt = lines.findIndex((line) => line.includes(mark))
    isOver ||= endAt >= 0
    const shown = endAt < 0 ? lines : lines.slice(0, endAt)
    if (shown.length > 0) show(shown)
  }
}

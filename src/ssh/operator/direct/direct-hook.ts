/**
 * Runs the command of `--then` in a host's shell, as agent/deliveries/releases/hooks.ts does: with the same variables, a time limit, and
 * the end of its output. The hook is over when its shell ends, so a daemon that keeps the output open holds nothing up.
 */
import type { HookResult } from '../../../agent/deliveries/releases/hook-result.ts'
import { HOOK_VARIABLES } from '../../../agent/deliveries/releases/hook-spec.ts'
import { lastText, MAX_OUTPUT_BYTES, problemOf, type HookCall } from '../../../agent/deliveries/releases/hooks.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import type { HostShell } from './host-shell.ts'

export interface DirectHook {
  readonly name: string
  readonly command: string
  readonly timeoutMs: number
}

/** The programs that a hook needs beside those of every delivery. */
export const HOOK_TOOLS = ['sed', 'tail'] as const

/** Resolves with the result even if the command fails. Errors: ssh-lost. */
export async function runHook(shell: HostShell, { name, command, timeoutMs }: DirectHook, call: HookCall): Promise<HookResult> {
  const fields = Object.keys(HOOK_VARIABLES) as (keyof typeof HOOK_VARIABLES)[]
  const variables = fields.map((field) => `${HOOK_VARIABLES[field]}=${shellWord(call[field] ?? '')}`).join(' ')
  const end = `end-of-${shell.mark}`
  // BusyBox's sed reads one line ahead, so an empty one follows the last.
  const ending = (word: string): string => String.raw`printf '\n${end}:%s\n\n' ${word}`
  // With setsid the hook leads a group of processes, and the timeout ends them all.
  const watched = `(trap '' TERM; left=${Math.floor(timeoutMs / 1000)}; sleep 0.${String(timeoutMs % 1000).padStart(3, '0')}
  while kill -0 $$ && [ $((left -= 1)) -ge 0 ]; do sleep 1; done
  kill -0 $$ || exit
  (${ending('late')}); kill -TERM -$$ || kill $$; sleep 2; kill -KILL -$$ || kill -KILL $$) 2>/dev/null &
exec /bin/sh -c "$1"`
  const running = `${variables} ${shell.tools.has('setsid') ? 'setsid ' : ''}/bin/sh -c ${shellWord(watched)} sh ${shellWord(command)}`
  // A daemon would die of SIGPIPE at its next line, so `cat` discards what follows the hook's end.
  const reading = `LC_ALL=C sed '/^${end}:/q' | tail -c ${MAX_OUTPUT_BYTES + 64}; exec 3<&0; cd /; cat <&3 >/dev/null 2>&1 &`
  const script = `say output; { ${running}; ${ending('$?')}; } 2>&1 | (${reading})`
  const startedAt = performance.now()
  // The hook gets the login's own environment and directory.
  shell.prelude = ''
  const answer = await shell.ask('the hook', script, { ms: timeoutMs })
  const [, output, word] = new RegExp(`^\\n?(.*)\\n${end}:(late|\\d+)$`, 's').exec(answer.raw('output')[0] ?? '') ?? []
  if (output === undefined) throw shell.malformed('the hook')
  const exitCode = word === 'late' ? undefined : Number(word)
  return {
    name,
    ...(exitCode !== undefined && { exitCode }),
    output: lastText(Buffer.from(output, 'latin1')),
    durationMs: Math.round(performance.now() - startedAt),
    ...(exitCode !== 0 && {
      problem: problemOf(exitCode === undefined ? { result: 'timed-out' } : { result: 'failed', exitCode }, timeoutMs),
    }),
  }
}

/** The command line: parses the arguments, runs the command, and turns a failure into a message and an exit code. */
import { fstatSync, writeFileSync } from 'node:fs'
import { CommanderError, type Command } from 'commander'
import { escaped } from '../core/lib/escaped-text.ts'
import { exactArguments } from './arguments/exact-paths.ts'
import { habitHint } from './arguments/habit-hints.ts'
import { refuseIdleArguments } from './arguments/idle-arguments.ts'
import { hideOwnArguments } from './arguments/process-title.ts'
import { requireHash } from './hash-check.ts'
import { createProgram } from './program.ts'
import { version } from './package-version.ts'
import { refuseOnWindows } from './windows-refusals.ts'

const USAGE = 2
/** When a module awaits something that can no longer happen, Node exits with this code. A script has to set the code itself. */
const UNFINISHED = 13
/** The commands that print while they wait for a result, which their exit code then tells. */
const AWAITING_RESULTS = new Set(
  'send,get,undo,upgrade,event,query,pub,up,down,image send,image pull,image rm,deliveries follow,stream send'.split(','),
)

process.once('beforeExit', endUnfinished)
void exactArguments(process.argv)
  .then(hideOwnArguments)
  .then(main)
  .then(() => process.off('beforeExit', endUnfinished))

function endUnfinished(): void {
  process.exitCode ??= UNFINISHED
}

async function main(argv: readonly string[]): Promise<void> {
  let running: Command | undefined
  endQuietlyWithoutReader(() => running !== undefined && outlivesReader(running))
  finishShortWrites()
  const isAgent = argv[2] === 'agent'
  if (isAgent) await (await import('../agent/operations/startup/hand-over.ts')).handOver(argv.slice(3), version())
  if (isAgent) await requireHash()
  try {
    const program = await createProgram(isAgent || (argv[2] === 'help' && argv[3] === 'agent'))
    for (const command of [program, ...program.commands, ...program.commands.flatMap((one) => one.commands)]) {
      const hint = command.name() === 'send' && command.parent === program ? habitHint : () => ''
      command.exitOverride().configureOutput({ outputError: (text, write) => write(escapedError(text) + hint(text)) })
    }
    refuseIdleArguments(program)
    program.hook('preAction', (_program, command) => {
      running = command
      return refuseOnWindows(command)
    })
    await program.parseAsync(argv)
  } catch (error) {
    process.exitCode = await report(error, argv.includes('--json'))
    // A node that could not start must exit, even if parts of it still run. Otherwise it would hold its ports and directory unnoticed.
    if (isAgent) process.exit()
    // Node would not exit before the file system of a source that hangs has answered.
    if (argv[2] === 'send' && (await import('../system/mounts/hung-disks.ts')).isWaitingForDisk())
      (await import('../agent/operations/startup/forced-exit.ts')).forceExit(process.exitCode)
  }
}

/**
 * Escapes Commander's error message, which quotes the user's arguments verbatim. Only Commander's own newlines are kept: before a
 * suggestion, and at the end. The value of an unknown flag and surplus arguments are left out, because they may be secrets.
 */
function escapedError(text: string): string {
  return text
    .replace(/^(error: unknown option '--[\w-]+=).*'(?=\n)/s, "$1…'")
    .replace(/^(error: too many arguments.*? but got \d+): .*(?=\.\n)/s, '$1')
    .split(/\n(?=\(Did you mean |$)/)
    .map(escaped)
    .join('\n')
}

async function report(error: unknown, isJson: boolean): Promise<number> {
  if (error instanceof CommanderError) {
    // Commander has printed its message. Help that was asked for is no error.
    return error.exitCode === 0 ? 0 : USAGE
  }
  const { asFailure, explain } = await import('./client/failure.ts')
  const failure = await asFailure(error)
  if (isJson) process.stdout.write(`${JSON.stringify({ error: failure.body })}\n`)
  else process.stderr.write(explain(failure.body))
  if (failure.body.code === 'internal' && error instanceof Error) process.stderr.write(`${error.stack}\n`)
  return failure.exitCode
}

/**
 * Handles errors on the output streams. When the reader goes away, as in `polycast content ls | head`, the command exits quietly. Other
 * errors, such as a full disk under `polycast get -o - > file`, are failures.
 */
function endQuietlyWithoutReader(goesOn: () => boolean): void {
  for (const [name, stream] of Object.entries({ 'standard output': process.stdout, 'standard error': process.stderr })) {
    stream.once('error', (error: NodeJS.ErrnoException) => {
      stream.on('error', () => undefined) // later output is discarded
      if (error.code !== 'EPIPE') void endWith(error, name)
      else if (!goesOn()) process.exit()
    })
  }
}

/**
 * Whether a command keeps running without its reader. Over ssh, exiting would end its work. With agents, it would exit with 0 before it
 * knows the result.
 */
function outlivesReader(command: Command): boolean {
  const { ssh, watch, output } = command.opts()
  const name = command.parent?.parent ? `${command.parent.name()} ${command.name()}` : command.name()
  return ssh !== undefined || (AWAITING_RESULTS.has(name) && watch === undefined && output !== '-')
}

/** When standard output is a file, Node treats a short write as complete. Writing the rest reveals the error, such as a full disk. */
function finishShortWrites(): void {
  const { stdout } = process
  if (!fstatSync(stdout.fd).isFile()) return
  stdout['_write'] = (bytes: Buffer, _encoding, done): void => {
    try {
      writeFileSync(stdout.fd, bytes)
    } catch (error) {
      return done(error as Error)
    }
    done()
  }
}

async function endWith(error: Error, stream: string): Promise<void> {
  const { fail } = await import('../system/errors.ts')
  const { explainError } = await import('../system/errno.ts')
  process.exit(await report(fail('output-failed', { stream, reason: explainError(error) }), false))
}

/** The command line: parses the arguments, runs the command, and turns a failure into a message and an exit code. */
import { fstatSync, writeFileSync } from 'node:fs'
import { CommanderError } from 'commander'
import { escaped } from '../core/lib/escaped-text.ts'
import { exactArguments } from './arguments/exact-paths.ts'
import { requireHash } from './hash-check.ts'
import { createProgram } from './program.ts'

const USAGE = 2
/** Node's exit code for a module that waits for something that can no longer happen. A script has to set it by itself. */
const UNFINISHED = 13

process.once('beforeExit', endUnfinished)
void exactArguments(process.argv)
  .then(main)
  .then(() => process.off('beforeExit', endUnfinished))

function endUnfinished(): void {
  process.exitCode ??= UNFINISHED
}

async function main(argv: readonly string[]): Promise<void> {
  endQuietlyWithoutReader(argv.some((argument) => /^--ssh(?:=|$)/.test(argument)))
  finishShortWrites()
  const isAgent = argv[2] === 'agent'
  if (isAgent) await requireHash()
  try {
    const program = await createProgram(isAgent || (argv[2] === 'help' && argv[3] === 'agent'))
    for (const command of [program, ...program.commands, ...program.commands.flatMap((one) => one.commands)])
      command.exitOverride().configureOutput({ outputError })
    await program.parseAsync(argv)
  } catch (error) {
    process.exitCode = await report(error, argv.includes('--json'))
    // A node that could not start must exit, even if parts of it still run. Otherwise it would hold its ports and directory unnoticed.
    if (isAgent) process.exit()
  }
}

/** Commander quotes the user's arguments as they are. Its own line ends come before a suggestion, and at the end. */
function outputError(text: string, write: (text: string) => void): void {
  write(
    text
      .split(/\n(?=\(Did you mean |$)/)
      .map(escaped)
      .join('\n'),
  )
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
 * `polycast content ls | head` is no failure; a full disk under `polycast get -o - > file` is one. A command over ssh goes on without its
 * reader, because its work would end with it.
 */
function endQuietlyWithoutReader(isOverSsh: boolean): void {
  for (const [name, stream] of Object.entries({ 'standard output': process.stdout, 'standard error': process.stderr })) {
    stream.once('error', (error: NodeJS.ErrnoException) => {
      stream.on('error', () => undefined) // later output is discarded
      if (error.code !== 'EPIPE') void endWith(error, name)
      else if (!isOverSsh) process.exit(0)
    })
  }
}

/** Node takes a short write to a file for a whole one. Writing the rest reveals the error, such as a full disk. */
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
  const { fail } = await import('../agent/base/errors.ts')
  const { explainError } = await import('../agent/base/errno.ts')
  process.exit(await report(fail('output-failed', { stream, reason: explainError(error) }), false))
}

/** The actions of commands. Each loads its command's code only when it runs, and sets the exit code of the process. */
import type { Command } from 'commander'
import type { Context, OnInterrupt } from '../client/context.ts'

/** A command's exit code. A command that returns nothing has succeeded. */
type Outcome = Promise<number | void> | number | void
type Action = (...args: unknown[]) => Promise<void>

/** The action of a command that takes its arguments, and then its flags. */
export function standalone(load: () => Promise<(...args: never[]) => Outcome>): Action {
  return async (...args) => {
    const run = await load()
    process.exitCode = (await run(...(args as never[]))) ?? 0
  }
}

/** The action of a command that runs other code with `--ssh`. That code takes the arguments, and then the flags. */
export function orOverSsh(usual: Action, load: Parameters<typeof standalone>[0]): Action {
  return (...args) => ((args.at(-1) as Command).getOptionValue('ssh') === undefined ? usual : standalone(load))(...args)
}

/** The action of a command that talks to an agent. It takes the context, its arguments, and then its flags, with `--to` as a selector. */
export function withAgent(load: () => Promise<(context: Context, ...args: never[]) => Outcome>, onInterrupt: OnInterrupt = 'fail'): Action {
  return async (...args) => {
    const [run, { withContext }] = await Promise.all([load(), import('../client/context.ts')])
    // Commander passes the command itself last.
    const options = (args.at(-1) as Command).opts()
    process.exitCode = await withContext(options, onInterrupt, async (context) => {
      const { to } = options
      if (typeof to === 'string') options['to'] = await (await import('./selector-flag.ts')).selectorOf(context, to)
      return (await run(context, ...(args as never[]))) ?? 0
    })
  }
}

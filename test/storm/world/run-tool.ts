import { execFileSync } from 'node:child_process'

/** Runs a tool of the system, such as ip or nft, to its end. Throws if it fails. */
export function runTool([command = '', ...args]: readonly string[], inputLines: readonly string[] = []): void {
  execFileSync(command, args, inputLines.length === 0 ? {} : { input: `${inputLines.join('\n')}\n` })
}

/** Runs the programs that an installation needs on a host. */
import { execFile } from 'node:child_process'
import { notSetUp } from '../../shared/not-set-up.ts'
import { lastWords } from '../../shared/login-failure.ts'

/** A restart may wait two minutes for transfers, and two more for the new agent. */
const MAX_RUN_MS = 300_000

/** `complaint` is set if the program has failed. Never rejects. */
export function runOnHost([program = '', ...args]: readonly string[], input = ''): Promise<{ output: string; complaint?: string }> {
  return new Promise((resolve) => {
    const child = execFile(program, args, { cwd: '/', timeout: MAX_RUN_MS, killSignal: 'SIGKILL' }, (error, output, errors) => {
      const reason = error?.killed === true ? 'it has not ended in time' : lastWords(errors) || String(error?.signal ?? error?.code)
      resolve({ output: output.trim(), complaint: error ? `${program} has failed: ${reason}` : undefined })
    })
    child.stdin?.on('error', () => undefined).end(input) // A program need not read its input.
  })
}

/** Returns the output. Errors: host-not-set-up. */
export async function mustRun(...command: string[]): Promise<string> {
  const { output, complaint } = await runOnHost(command)
  if (complaint !== undefined) throw notSetUp(complaint)
  return output
}

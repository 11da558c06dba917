/** Runs the programs that build packages: npm, git, tar, dpkg-deb. */
import { execFile } from 'node:child_process'

interface ProgramOptions {
  readonly cwd?: string
  /** Variables beside those of this process. */
  readonly env?: Readonly<Record<string, string>>
}

const MAX_PROGRAM_MS = 15 * 60_000
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024

/** Returns the program's standard output. Rejects with its last lines if it fails, and says so if it is not installed. */
export function runProgram(program: string, args: readonly string[], { cwd, env }: ProgramOptions = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, ...env }, timeout: MAX_PROGRAM_MS, maxBuffer: MAX_OUTPUT_BYTES }
  return new Promise((resolve, reject) => {
    const child = execFile(program, args, options, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout)
      const said = `${stdout}${stderr}`.trim().split('\n').slice(-20).join('\n')
      reject(new Error(error.code === 'ENOENT' ? `${program} is not installed` : `${program} ${args.join(' ')} failed:\n${said}`))
    })
    child.stdin?.end()
  })
}

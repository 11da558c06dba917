/** The parts that the deb and the rpm share: their tree of files, the steps of their scripts, and the form of their version. */
import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { completionScript } from '#src/cli/tools/completion/completion.js'
import { createProgram } from '#src/cli/program.js'
import { installExecutable, type Executable } from './executable.ts'
import { putFile } from './file-tree.ts'
import { runProgram } from './run-program.ts'

/** The folders that differ between distributions, relative to the root of the file system. */
export interface SystemFolders {
  readonly units: string
  readonly zshCompletions: string
}

/** The only file that an operator edits. An upgrade must keep it. */
export const CONFIGURATION = 'etc/polycast/agent.yaml'

const SHARED_STEPS = 'deploy/service-steps.sh'

/** Lays the executable, the service, its configuration, the manual page and the completions into the folder `tree`. */
export async function layOutSystem(root: string, executable: Executable, tree: string, folders: SystemFolders): Promise<void> {
  const source = (name: string): Promise<Buffer> => readFile(path.join(root, name))
  const program = await createProgram(true)
  const files = {
    [CONFIGURATION]: await source('deploy/debian/agent.yaml'),
    [`${folders.units}/polycast.service`]: await source('deploy/debian/polycast.service'),
    'usr/share/man/man1/polycast.1.gz': gzipSync(await source('docs/reference/polycast.1'), { level: 9 }),
    'usr/share/bash-completion/completions/polycast': await completionScript('bash', program),
    [`${folders.zshCompletions}/_polycast`]: await completionScript('zsh', program),
    'usr/share/fish/vendor_completions.d/polycast.fish': await completionScript('fish', program),
  }
  await installExecutable(executable, tree)
  for (const [place, content] of Object.entries(files)) await putFile(path.join(tree, place), content)
  await runProgram('chmod', ['-R', 'u=rwX,go=rX,a-s', tree])
}

/** The text of a script or a spec file, with the shared steps in place of each line that sources them. */
export async function withSharedSteps(root: string, file: string): Promise<string> {
  const steps = await readFile(path.join(root, SHARED_STEPS), 'utf8')
  return (await readFile(path.join(root, file), 'utf8')).replaceAll(`. ${SHARED_STEPS}\n`, () => steps)
}

/**
 * The version for dpkg and rpm, which sort a prerelease before its release only if it has a tilde: 1.0.0~rc.1. Names of files keep the
 * hyphen, because GitHub renames an attached file with special characters, and SHA256SUMS would then not list it.
 */
export function systemVersion(version: string): string {
  return version.replaceAll('-', '~')
}

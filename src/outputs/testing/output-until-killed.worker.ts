/**
 * Delivers one version of a directory, and kills itself before a chosen call that changes the disk, as a power cut or the OOM killer would.
 * If it gets to the end, it prints the number of such calls.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { writeOutput } from '../output.ts'
import { SampleHost, treeOf, versionFiles } from './sample-source.ts'

const [, , dest = '', records = '', version = '', lastCall = ''] = process.argv
let calls = 0

const changing = ['mkdir', 'symlink', 'rename', 'link', 'unlink', 'rmdir', 'rm', 'truncate', 'chmod', 'open'] as const
for (const name of changing) {
  const call = fs.promises[name] as (...args: unknown[]) => Promise<unknown>
  const counted = (...args: unknown[]): Promise<unknown> => {
    const isReading = name === 'open' && (args[1] === 'r' || typeof args[1] === 'number')
    if (!isReading && ++calls === Number(lastCall)) process.kill(process.pid, 'SIGKILL')
    return call(...args)
  }
  Object.assign(fs.promises, { [name]: counted })
}
for (const name of ['mkdirSync', 'renameSync', 'rmdirSync'] as const) {
  const call = fs[name] as (...args: unknown[]) => unknown
  const counted = (...args: unknown[]): unknown => (++calls === Number(lastCall) ? process.kill(process.pid, 'SIGKILL') : call(...args))
  Object.assign(fs, { [name]: counted })
}
syncBuiltinESMExports()

await writeOutput(treeOf(versionFiles(Number(version))), dest, { overwrite: true }, new SampleHost(records))
process.stdout.write(String(calls))

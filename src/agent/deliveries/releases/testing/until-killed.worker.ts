/**
 * Runs each job that comes on standard input up to one of its steps, and halts it there. When all jobs are halted or have ended, the
 * process kills itself with SIGKILL. So one process serves many crashes, and no job gets to clean up.
 *
 * A step is a call that changes the disk, or the beginning or the end of a hook. Calls of the hooks are appended to the file `hooks` in the
 * job's directory. The process prints how many steps each job has taken.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import fs from 'node:fs'
import { join } from 'node:path'
import { Bed, versionIn } from './bed.ts'
import { pooled } from '../../../../system/mounts/pool-calls.ts'

/** `haltAt` counts from 1; with 0 the job runs to its end. */
export interface Job {
  readonly directory: string
  readonly action: 'deliver' | 'undo'
  readonly version: string
  readonly haltAt: number
}

const steps = new AsyncLocalStorage<() => Promise<void> | undefined>()
/** Keeps the halted jobs from the garbage collector, because Node ends the process when it collects an open file. */
const halted: (() => void)[] = []

for (const name of ['mkdir', 'symlink', 'rename', 'unlink', 'rmdir', 'rm'] as const) {
  const call = pooled[name] as (...args: unknown[]) => Promise<unknown>
  const stepped = async (...args: unknown[]): Promise<unknown> => {
    await steps.getStore()?.()
    const result = await call(...args)
    if (name === 'rename') await steps.getStore()?.()
    return result
  }
  Object.assign(pooled, { [name]: stepped })
}

function run({ directory, action, version, haltAt }: Job): Promise<number> {
  return new Promise((resolve, reject) => {
    let taken = 0
    const step = (): Promise<void> | undefined => {
      if (haltAt === 0 || taken + 1 < haltAt) return void taken++
      resolve(taken)
      return new Promise((goOn) => halted.push(goOn))
    }
    const bed = new Bed(directory)
    const { hook } = bed
    bed.hook = async (call) => {
      await step()
      fs.appendFileSync(join(directory, 'hooks'), `${call.action} ${versionIn(call.path)}\n`)
      await step()
      return hook(call)
    }
    steps.run(step, () => (action === 'undo' ? bed.undo(version) : bed.deliver(version))).then(() => resolve(taken), reject)
  })
}

const jobs = JSON.parse(fs.readFileSync(0, 'utf8')) as Job[]
fs.writeSync(1, JSON.stringify(await Promise.all(jobs.map(run))))
process.kill(process.pid, 'SIGKILL')

/**
 * Counts a program's demands on the kernel and on its engine during a delivery. Unlike seconds, these counts hardly depend on the machine,
 * so they show the effect of a change on a busy one too.
 */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { round } from './bed.mjs'

const preload = join(dirname(fileURLToPath(import.meta.url)), 'thread-counts.mjs')
/** A thread saves its counts at least this often. */
const SAVED_AFTER_MS = 500

/** The environment that makes the threads of a Node program save their own counts. They go into `directory`, which is created. */
export function countedIn(directory) {
  mkdirSync(directory, { recursive: true })
  return { ...process.env, THREAD_COUNTS: directory, NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${preload}` }
}

/**
 * The counts of each process so far: read and write calls (files and TCP, not UDP), context switches of all threads, page faults, wake-ups
 * and callbacks of its event loops, and bytes of objects. Takes half a second, in which the threads save their counts.
 */
export async function countsOf(pids, directory) {
  await new Promise((resolve) => setTimeout(resolve, SAVED_AFTER_MS))
  return pids.map((pid) => {
    const io = readFileSync(`/proc/${pid}/io`, 'utf8')
    const faults = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ')
    const threads = readdirSync(`/proc/${pid}/task`).map((thread) => readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8'))
    const number = (text, key) => Number(new RegExp(`^${key}:\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0)
    return {
      reads: number(io, 'syscr'),
      writes: number(io, 'syscw'),
      switches: threads.reduce(
        (sum, text) => sum + number(text, 'voluntary_ctxt_switches') + number(text, 'nonvoluntary_ctxt_switches'),
        0,
      ),
      faults: Number(faults[7]) + Number(faults[9]),
      ...threadCounts(pid, directory),
    }
  })
}

function threadCounts(pid, directory) {
  const sum = { wakes: 0, callbacks: 0, allocated: 0 }
  for (const name of readdirSync(directory).filter((file) => file.startsWith(`${pid}-`))) {
    const counts = JSON.parse(readFileSync(join(directory, name), 'utf8'))
    for (const key in sum) sum[key] += counts[key]
  }
  return sum
}

/** The counts of several processes between two moments, per megabyte. `allocated` is in kilobytes. */
export function perMegabyte(before, after, megabytes) {
  const sum = (key) => after.reduce((all, one, i) => all + one[key] - before[i][key], 0)
  return Object.fromEntries(Object.keys(after[0]).map((key) => [key, round(sum(key) / megabytes / (key === 'allocated' ? 1000 : 1), 1)]))
}

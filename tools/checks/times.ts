/** The wall and CPU time of each test file, kept in .work/test-times.json. The next run begins with the longest files. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** How long one test file took. Its CPU time includes the processes that it started, on Linux. */
export interface FileTime {
  /** The source's path, followed by the form of the run where it has several: ` (whole)`, ` (newer Node)`. */
  readonly file: string
  readonly wallMs: number
  readonly cpuMs: number
}

/** A new clone has no times yet. These are the longest files, in seconds on two cores. */
const ESTIMATES: Readonly<Record<string, number>> = {
  'test/install/npm': 350,
  'test/install/packages': 400,
  'test/faults/gossip': 250,
  'test/storm/sabotage': 150,
  'test/faults/kill': 150,
  'test/faults/blobs': 150,
  'src/agent/transfer/store/recovery (whole)': 120,
  'test/faults/waiting': 120,
  'test/faults/failover': 120,
  'test/storm/like-rsync/like-rsync': 100,
  'test/testbed/doctor': 100,
  'test/testbed/outbound': 100,
  'test/features/trust': 90,
  'test/features/watch': 90,
  'test/interop/released-agents': 125,
  'test/interop/mirror-engines': 80,
  'test/interop/s3': 80,
  'test/interop/image-archives': 25,
  'test/smoke/deliver': 70,
  'test/smoke/topics': 60,
  'test/smoke/images': 55,
  'test/smoke/releases': 50,
  'test/testbed/reach': 50,
  'test/testbed/partition': 45,
  'test/smoke/ownership': 40,
  'test/smoke/last-order': 20,
  'test/smoke/access': 15,
}
/** The estimate for a file without a recorded or listed time. It is above 0, so a room of many files begins before a room of few. */
const UNKNOWN_MS = 1000

/** @returns a function that tells how long a file will probably take, in milliseconds. */
export function expectedTimes(root: string): (file: string) => number {
  const known = new Map(readTimes(root).map(({ file, wallMs }) => [file, wallMs]))
  return (file) => known.get(file) ?? (1000 * (ESTIMATES[file.replace('.test.ts', '')] ?? 0) || UNKNOWN_MS)
}

/** Replaces the times of these files and keeps the others, longest first. */
export function recordTimes(root: string, times: readonly FileTime[]): void {
  const all = new Map([...readTimes(root), ...times].map((time) => [time.file, time]))
  const lines = longestFirst([...all.values()]).map((time) => JSON.stringify(time))
  mkdirSync(path.dirname(timesFile(root)), { recursive: true })
  writeFileSync(timesFile(root), `[\n${lines.join(',\n')}\n]\n`)
}

export function longestFirst(times: readonly FileTime[]): FileTime[] {
  return times.toSorted((a, b) => b.wallMs - a.wallMs)
}

function readTimes(root: string): FileTime[] {
  return existsSync(timesFile(root)) ? (JSON.parse(readFileSync(timesFile(root), 'utf8')) as FileTime[]) : []
}

function timesFile(root: string): string {
  return path.join(root, '.work/test-times.json')
}

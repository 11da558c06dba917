/** The wall and CPU time of each test file, kept in .work/test-times.json. The next run begins with the longest files. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** How long one test file took. Its CPU time includes the processes that it started, on Linux. */
export interface FileTime {
  /** The source's path, followed by the form of the run where it has several: ` (whole)`, ` (older Node)`. */
  readonly file: string
  readonly wallMs: number
  readonly cpuMs: number
}

/** A new clone has no times yet. These are the longest files, in seconds on two cores; one below src/ stands for its room. */
const ESTIMATES: Readonly<Record<string, number>> = {
  'test/kubernetes/chart': 500,
  'src/ssh/operator/direct/hazards.slow': 400,
  'src/agent/transfer/data-plane/publishing/tree-inputs.slow': 300,
  'src/agent/deliveries/orders/failover/failover.slow': 250,
  'test/install/executable': 200,
  'test/testbed/upgrade': 190,
  'test/storm/ssh/ssh-storm': 170,
  'test/testbed/ssh': 110,
  'test/testbed/ssh-deploy': 110,
  'test/interop/last-release': 110,
  'test/features/rights': 100,
  'test/features/demo': 90,
  'test/features/limited': 90,
  'test/features/ssh-overlap': 90,
  'test/features/several-sources': 90,
  'test/smoke/deliver': 90,
  'src/cli/cli.slow': 80,
  'test/features/private-images': 80,
  'test/faults/backup': 80,
  'test/install/action': 80,
  'test/features/topics': 70,
  'test/features/outbound': 70,
  'test/features/seeds': 70,
  'test/features/placing': 70,
  'test/features/watch': 70,
  'test/faults/kill': 70,
  'test/faults/gossip': 70,
  'test/faults/topic-faults': 70,
  'test/storm/like-rsync/like-rsync': 70,
  'test/features/releases': 50,
  'test/features/updates': 50,
  'test/features/compression': 50,
  'test/features/stopping': 50,
  'test/features/signed-events': 50,
  'test/features/trust': 50,
  'test/features/ssh-program': 50,
  'test/features/hub-source': 50,
  'test/faults/failover': 50,
  'test/faults/missing': 50,
  'test/faults/disk': 50,
  'test/faults/hostile': 50,
  'test/interop/dashboard': 50,
  'test/interop/mirror-engines': 50,
  'test/interop/cache': 50,
  'test/interop/s3': 50,
  'test/interop/streams': 50,
  'test/testbed/readme': 50,
  'test/testbed/secured': 50,
  'test/testbed/doctor': 50,
  'test/interop/image-send-engines': 50,
  'test/install/npm-tarball': 40,
  'test/features/ssh-releases': 40,
  // The release tier.
  'test/kubernetes/chart (whole)': 900,
  'test/storm/ssh/ssh-storm (whole)': 800,
  'test/testbed/upgrade (whole)': 400,
  'src/agent/transfer/data-plane/publishing/tree-inputs.slow (whole)': 380,
  'test/install/npm (whole)': 330,
  'test/install/executable (whole)': 300,
  'test/testbed/ssh (whole)': 300,
  'test/interop/site (whole)': 240,
  'test/faults/gossip (whole)': 230,
  'test/storm/sabotage': 300,
  'test/packages/npm-ways': 240,
  'test/packages/executable-builds': 200,
  'test/packages/system-packages': 200,
  'test/packages/older-chart': 200,
  'test/packages/image': 150,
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

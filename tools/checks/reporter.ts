/**
 * A reporter for node:test that writes one JSON document a line for each test that ended, for test-files.ts to add up.
 * Given to Node as `--test-reporter`, which wants a default export.
 */
import { existsSync, readFileSync } from 'node:fs'
import { inspect } from 'node:util'
import { keepThreadPoolAwake } from './thread-pool.ts'

/** The name of the empty test that pure.ts puts after each file. It is not counted. */
export const END_OF_FILE = 'the end of a file'

const PROCESS_STATUS = '/proc/self/stat'
const TICK_MS = 10

/** One test that ended. */
export interface TestRecord {
  readonly name: string
  /** The file that declares it, where Node tells. */
  readonly file: string | undefined
  readonly line: number | undefined
  readonly nesting: number
  readonly ms: number
  /** The CPU time since the record before, with that of child processes that have ended meanwhile. */
  readonly cpuMs: number
  readonly outcome: 'passed' | 'failed' | 'skipped'
  /** A suite, the end of a file, or a test that failed only because something inside it did: not counted. */
  readonly isContainer: boolean
  /** The failure, or the reason for skipping. */
  readonly detail: string | undefined
}

interface TestEvent {
  readonly type: string
  readonly data: {
    readonly name: string
    readonly nesting: number
    readonly file?: string
    readonly line?: number
    readonly skip?: string | boolean
    readonly todo?: string | boolean
    readonly details: { readonly duration_ms: number; readonly type?: string; readonly error?: Error & { failureType?: string } }
  }
}

// oxlint-disable-next-line import/no-default-export -- node:test loads a reporter by its default export
export default async function* report(source: AsyncIterable<TestEvent>): AsyncGenerator<string, void> {
  // The reporter is the only code of the runner that is in every test process.
  keepThreadPoolAwake()
  let cpuMsBefore = 0
  for await (const event of source) {
    if (event.type !== 'test:pass' && event.type !== 'test:fail') continue
    const cpuMs = cpuMsSoFar()
    yield `${JSON.stringify(recordOf(event, cpuMs - cpuMsBefore))}\n`
    cpuMsBefore = cpuMs
  }
}

function cpuMsSoFar(): number {
  const { user, system } = process.cpuUsage()
  if (!existsSync(PROCESS_STATUS)) return (user + system) / 1000
  // cutime and cstime of proc(5), counted from the field after the command's name.
  const status = readFileSync(PROCESS_STATUS, 'utf8')
  const fields = status.slice(status.lastIndexOf(')') + 2).split(' ')
  const [childUser, childSystem] = fields.slice(13)
  return (user + system) / 1000 + TICK_MS * (Number(childUser) + Number(childSystem))
}

function recordOf({ type, data }: TestEvent, cpuMs: number): TestRecord {
  const error = data.details.error
  const isSkipped = data.skip !== undefined && data.skip !== false
  const isTodo = data.todo !== undefined && data.todo !== false
  return {
    name: data.name,
    file: data.file,
    line: data.line,
    nesting: data.nesting,
    ms: data.details.duration_ms,
    cpuMs,
    outcome: isSkipped || isTodo ? 'skipped' : type === 'test:pass' ? 'passed' : 'failed',
    isContainer: data.name === END_OF_FILE || data.details.type === 'suite' || error?.failureType === 'subtestsFailed',
    detail: isSkipped || isTodo ? String(data.skip ?? data.todo) : error === undefined ? undefined : inspect(error.cause ?? error),
  }
}

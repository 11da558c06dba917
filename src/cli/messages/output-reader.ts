/** Notices that the reader of standard output has gone, as `tail -f` does. Node reports that only at the next write. */
import { fstatSync } from 'node:fs'
import { nativeCalls } from '../../system/native/native-calls.ts'

const LOOK_MS = 500

/** A `struct pollfd` that asks for no events gets only errors and hang-ups. */
const hasHungUp = nativeCalls((program) => {
  const poll = program.func('poll', 'int', ['void *', 'unsigned long', 'int']) as (fds: Int32Array, count: number, ms: number) => number
  return (fd: number) => poll(Int32Array.of(fd, 0), 1, 0) > 0
})

/** Calls back once the pipe has no reader, until the returned function is called. It needs Linux and koffi, and else never calls back. */
export function whenReaderHasGone(callback: () => void): () => void {
  const { fd } = process.stdout
  const stats = fstatSync(fd)
  if (!stats.isFIFO() && !stats.isSocket()) return () => undefined
  const timer = setInterval(() => (hasHungUp()?.(fd) === true ? callback() : undefined), LOOK_MS).unref()
  return () => clearInterval(timer)
}

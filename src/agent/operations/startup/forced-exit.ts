/** Ends a process whose threads may hang in calls of a file system. `process.exit` alone would wait for each of them. */
import { nativeCalls } from '../../../system/native/native-calls.ts'

const exitCall = nativeCalls((program) => program.func('_exit', 'void', ['int']))

/** Without koffi the process kills itself, and `code` is lost. */
export function forceExit(code: number): never {
  process.once('exit', () => (exitCall() ?? (() => process.kill(process.pid, 'SIGKILL')))(code))
  process.exit(code)
}

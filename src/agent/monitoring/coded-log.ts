/**
 * The two forms in which parts of the agent get a log. Both take a warning or an error only with a code of log-code-table.ts, and only at
 * the level that the table gives it. So a line without a code does not compile.
 */
import type { LOG_CODES, LogCodeRow } from './log-code-table.ts'

type Table = typeof LOG_CODES

/** The codes of one level. */
export type LogCodeOf<Level extends LogCodeRow['level']> = {
  [Code in keyof Table]: Table[Code]['level'] extends Level ? Code : never
}[keyof Table]

/** The fields of a warning or an error. The field `code` is not for this: it has the code of an operation's error. */
export interface CodedFields<Level extends LogCodeRow['level']> {
  readonly logCode: LogCodeOf<Level>
  readonly [field: string]: unknown
}

/** A log with a function for each level, as the main thread has it. */
export interface CodedLog {
  readonly debug: (fields: object, message: string) => void
  readonly info: (fields: object, message: string) => void
  readonly warn: (fields: CodedFields<'warn'>, message: string) => void
  readonly error: (fields: CodedFields<'error'>, message: string) => void
}

/** One line as plain data, which a worker thread can send to the main thread. */
export type LogEntry =
  | [level: 'debug' | 'info', message: string, fields: Record<string, unknown>]
  | [level: 'warn', message: string, fields: CodedFields<'warn'>]
  | [level: 'error', message: string, fields: CodedFields<'error'>]

/** A log as one function, for the parts that may run in a worker thread. */
export type LogFunction = (...entry: LogEntry) => void

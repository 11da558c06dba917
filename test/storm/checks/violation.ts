/** The promises that a storm checks. README.md says what each one means. */
export const CHECKS = [
  'done',
  'whole',
  'last',
  'loss',
  'once',
  'hang',
  'fails',
  'catch-up',
  'fresh',
  'bytes',
  'message',
  'crash',
  'files',
  'store',
  'descriptors',
  'threads',
] as const

export interface Violation<Check extends string = (typeof CHECKS)[number]> {
  readonly check: Check
  /** A destination, a download or a process. The report shows the notes of this subject. */
  readonly subject: string
  readonly what: string
}

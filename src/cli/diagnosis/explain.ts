/** `polycast explain CODE`: prints the entry of a log code or an error code from the agent's tables. It needs no agent. */
import type { ErrorRow } from '../../system/error-table.ts'
import type { LogCodeRow } from '../../agent/monitoring/log-code-table.ts'
import { failure } from '../client/failure.ts'

/** The entry of one code, as `--json` prints it. */
interface Explanation {
  readonly code: string
  readonly kind: 'log' | 'error'
  /** Only a log code has a level. */
  readonly level?: LogCodeRow['level']
  readonly meaning: string
  readonly advice: string
  readonly page: string
}

const LEVEL_WORDS = { warn: 'a warning in the log', error: 'an error in the log', fatal: 'the last line of a failed agent' }

/** Errors: usage. */
export async function explainCode(given: string, { json = false }: { readonly json?: boolean }): Promise<number> {
  const all = await explanations()
  // People paste a code with the quotes and the field name of its log line.
  const code = /([\w-]+)\W*$/.exec(given)?.[1]?.toLowerCase().replaceAll('_', '-') ?? ''
  const found = all.find((one) => one.code === code)
  if (found === undefined) {
    const { nearest } = await import('../../agent/operations/config/nearest.ts')
    const near = nearest(
      code,
      all.map((one) => one.code),
    )
    const hint = near === undefined ? 'It may be a code of a newer version.' : `Did you mean ${near}?`
    throw await failure('usage', { reason: `There is no code ${JSON.stringify(given)}. ${hint}` })
  }
  process.stdout.write(json ? `${JSON.stringify(found)}\n` : textOf(found))
  return 0
}

async function explanations(): Promise<Explanation[]> {
  const [{ LOG_CODES }, { ERRORS }] = await Promise.all([
    import('../../agent/monitoring/log-code-table.ts'),
    import('../../system/error-table.ts'),
  ])
  return [
    ...Object.entries<LogCodeRow>(LOG_CODES).map(([code, { page = `docs/reference/log-codes.md#${code}`, ...row }]): Explanation => {
      return { code, kind: 'log', ...row, page }
    }),
    ...Object.entries<ErrorRow>(ERRORS).map(([code, { message, advice }]): Explanation => {
      return { code, kind: 'error', meaning: withBlanks(message), advice: adviceOf(advice), page: `docs/reference/errors.md#${code}` }
    }),
  ]
}

/** Shows the placeholders of an error's template as words in capitals, and leaves the optional ones out. */
function withBlanks(template: string): string {
  return template.replaceAll(/\{\?\w+\}/g, '').replaceAll(/\{(\w+)\}/g, (_all, name: string) => name.toUpperCase())
}

/** Some errors get their whole advice where they occur. */
function adviceOf(template: string): string {
  return /^\{\??\w+\}$/.test(template) ? 'Follow the advice that came with the error; it depends on the cause.' : withBlanks(template)
}

function textOf({ code, level, meaning, advice, page }: Explanation): string {
  const kind = level === undefined ? 'the error of an operation' : LEVEL_WORDS[level]
  return `${code}: ${kind}\n\n${meaning}\n\nTo do: ${advice}\nMore:  ${page}\n`
}

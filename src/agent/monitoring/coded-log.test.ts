import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import type { CodedLog, LogFunction } from './coded-log.ts'
import { ERRORS } from '../../system/error-table.ts'
import { LOG_CODES } from './log-code-table.ts'

const AGENT = path.resolve(import.meta.dirname, '../../../src/agent')

/** The sources of the agent by their paths below src/agent, without tests and the two files that define the codes. */
function sources(): [file: string, text: string][] {
  return readdirSync(AGENT, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !/\.test\.ts$|testing\/|^monitoring\/(coded-log|log-code-table)\.ts$/.test(file))
    .map((file) => [file, readFileSync(path.join(AGENT, file), 'utf8')])
}

test('a warning or an error compiles only with a code of its level', () => {
  const lines: unknown[] = []
  const keep = (...line: unknown[]): void => void lines.push(line)
  const log: CodedLog = { debug: keep, info: keep, warn: keep, error: keep }
  const tell: LogFunction = keep
  // @ts-expect-error There is no code.
  log.warn({ reason: 'x' }, 'text')
  // @ts-expect-error The table lacks this code.
  log.error({ logCode: 'made-up' }, 'text')
  // @ts-expect-error This is the code of a warning.
  log.error({ logCode: 'member-dead' }, 'text')
  // @ts-expect-error There is no code.
  tell('warn', 'text', {})
  tell('warn', 'text', { logCode: 'member-dead' })
  assert.equal(lines.length, 5)
})

test('no part of the agent gets around the codes with a log type of its own, or with the console', () => {
  const ownLog =
    /\b(warn|error|fatal)(: )?\(fields: |level: [^\n]*'(warn|error)'[^\n]*message: string|Record<[^>\n]*'warn'|\bconsole\.\w+\(/
  const files = sources().filter(([file, text]) => file !== 'monitoring/log.ts' && (ownLog.test(text) || text.includes("from 'pino'")))
  assert.deepEqual(
    files.map(([file]) => file),
    [],
    'use CodedLog or LogFunction of agent/monitoring/coded-log.ts',
  )
})

test('each log code is in use, and is not the code of an error', () => {
  const all = sources()
  for (const code of Object.keys(LOG_CODES)) {
    assert.match(code, /^[a-z]+(-[a-z]+)+$/)
    assert.ok(!Object.hasOwn(ERRORS, code), `${code} is in both tables`)
    assert.ok(
      all.some(([, text]) => text.includes(`'${code}'`)),
      `${code} is never logged`,
    )
  }
})

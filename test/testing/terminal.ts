/** A program on a pseudo-terminal, which `script` of util-linux provides. */
import { spawn } from 'node:child_process'
import type { ChildProcessWithoutNullStreams, SpawnOptionsWithoutStdio } from 'node:child_process'
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { shellWord } from '#src/core/lib/escaped-text.js'
import { until } from './cluster.ts'

export class Terminal {
  /** The program's exit code. */
  readonly ended: Promise<number>
  readonly #script: ChildProcessWithoutNullStreams
  #output = ''

  /** The terminal is closed when the test ends. */
  constructor(t: TestContext, command: readonly string[], options: SpawnOptionsWithoutStdio = {}) {
    const line = `stty cols 400 rows 50; exec ${command.map(shellWord).join(' ')}`
    this.#script = spawn('script', ['--quiet', '--return', '--command', line, '/dev/null'], options)
    this.#script.stdout.setEncoding('utf8').on('data', (piece: string) => (this.#output += piece))
    this.ended = once(this.#script, 'close').then(([code]) => code as number)
    t.after(() => (this.#script.kill('SIGKILL'), this.ended))
  }

  /** All output so far, without control sequences. */
  shown(): string {
    return stripVTControlCharacters(this.#output).replaceAll('\r', '')
  }

  type(keys: string): void {
    this.#script.stdin.write(keys)
  }

  /** Waits for a question, and types the answer. */
  async answer(question: RegExp, keys: string): Promise<void> {
    await until(`it asks ${question.source}`, () => question.test(this.shown()) || this.#script.exitCode !== null)
    if (!question.test(this.shown())) throw new Error(`it has ended without asking ${question.source}:\n${this.shown()}`)
    this.type(keys)
  }
}

/**
 * Answers ssh's questions through `SSH_ASKPASS`. Each login has a link to one script, and two named pipes beside it. So a password is in no
 * argument, variable or file, and is gone when this process ends.
 *
 *     question = PID-OF-SSH " " prompt NUL
 *     answer   = text LF
 */
import { execFile } from 'node:child_process'
import { constants, openSync, rmSync } from 'node:fs'
import { access, mkdir, mkdtemp, symlink, writeFile } from 'node:fs/promises'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { explainError } from '../../system/errno.ts'
import { fail } from '../../system/errors.ts'
import { onAbort } from '../../system/waiting.ts'
import { userCache } from '../shared/private-folder.ts'

/** With its line end, an answer of this size passes a pipe in one piece. */
export const MAX_PASSWORD_BYTES = 511

/**
 * ssh also asks this program whether to trust a host key, and for passphrases, and gets no answer then. Each pipe is opened for both
 * directions first, so that the program does not wait for an operator's process that is gone.
 */
const PROGRAM = String.raw`#!/bin/sh
case $1 in *yes/no* | 'Enter passphrase'* | 'Enter PIN'* | 'Confirm user presence'*) exit 1 ;; esac
exec 3<>"$0.answers" <"$0.answers" 3<>"$0.questions"
printf '%s %.300s\000' "$PPID" "$1" >&3
exec dd bs=${MAX_PASSWORD_BYTES + 1} count=1 2>/dev/null 3>&-
`

/** Answers a prompt of the ssh with this process id. A jump host has an ssh of its own. An empty text is no answer. Never rejects. */
export type Answerer = (pid: string, prompt: string) => Promise<string>

export class Askpass {
  readonly #program: string
  #logins = 0

  private constructor(program: string) {
    this.#program = program
  }

  /** The program works until the signal aborts. Errors: usage. */
  static async open(until: AbortSignal): Promise<Askpass> {
    const reasons: string[] = []
    // The first folder may be mounted noexec.
    for (const base of [tmpdir(), userCache()]) {
      try {
        await mkdir(base, { recursive: true })
        const folder = await mkdtemp(join(base, 'polycast-askpass-'))
        onAbort(until, () => rmSync(folder, { recursive: true, force: true }))
        const program = join(folder, 'askpass')
        await writeFile(program, PROGRAM, { mode: 0o700 })
        await access(program, constants.X_OK)
        await makePipes(program)
        return new Askpass(program)
      } catch (error) {
        reasons.push(`${base}: ${explainError(error)}`)
      }
    }
    throw fail('usage', { reason: `The password cannot be passed to ssh (${reasons.join('; ')}). Use a key, or set TMPDIR.` })
  }

  /** Returns the path of a program for one login, whose questions go to `answer` until the signal aborts. */
  async serve(answer: Answerer, until: AbortSignal): Promise<string> {
    const link = `${this.#program}-${++this.#logins}`
    await Promise.all([symlink(this.#program, link), makePipes(link)])
    const questions = openPipe(`${link}.questions`, true, until)
    const answers = openPipe(`${link}.answers`, false, until)
    let rest = ''
    questions.setEncoding('utf8').on('data', (text: string) => {
      const asked = (rest + text).split('\0')
      rest = asked.pop()!
      for (const question of asked) {
        const space = question.indexOf(' ')
        void answer(question.slice(0, space), question.slice(space + 1).trim()).then((line) => answers.write(`${line}\n`))
      }
    })
    return link
  }
}

function makePipes(program: string): Promise<unknown> {
  return promisify(execFile)('mkfifo', ['-m', '600', `${program}.questions`, `${program}.answers`])
}

function openPipe(path: string, readable: boolean, until: AbortSignal): Socket {
  const pipe = new Socket({ fd: openSync(path, constants.O_RDWR | constants.O_NONBLOCK), readable, writable: !readable })
  onAbort(until, () => pipe.destroy())
  // If a pipe breaks, the login fails and says so.
  return pipe.on('error', () => undefined)
}

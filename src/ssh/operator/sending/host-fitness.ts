import { asPolycastError, type PolycastError } from '../../../system/errors.ts'
import type { RemoteShell } from '../../shared/remote-shell.ts'
import type { HostSettings } from '../open-hosts.ts'
import type { ProgramLack } from '../program/program-supply.ts'

/** Whether a host has the program, could get it, or cannot run it. The host is asked at most once. */
export class Fitness {
  readonly shell: RemoteShell
  readonly #settings: HostSettings
  #answer: Promise<ProgramLack | PolycastError> | undefined

  constructor(shell: RemoteShell, settings: HostSettings) {
    this.shell = shell
    this.#settings = settings
  }

  program(): Promise<ProgramLack | PolycastError> {
    const asking = async (): Promise<ProgramLack> =>
      (await import('../program/program-supply.ts')).findProgramLack(this.shell, this.#settings)
    return (this.#answer ??= asking().catch(asPolycastError))
  }
}

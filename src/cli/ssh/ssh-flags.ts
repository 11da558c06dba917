/** The values of the flags that `program-ssh.ts` declares. */
import type { Hazard } from '../../core/lib/hazards/hazard-table.ts'

export interface SshFlags {
  readonly allow?: readonly Hazard[]
  readonly ssh?: readonly string[]
  readonly sshGroup?: readonly string[]
  readonly sshExcept?: readonly string[]
  readonly sudo?: boolean
  readonly sudoUser?: string
  readonly askPassword?: boolean
  readonly passwordFile?: string
  readonly sudoPasswordFile?: string
  readonly sshCommand?: string
  readonly sshWay?: string
  readonly sshTimeout?: string
  readonly sshCache?: string
  readonly sshProgram?: readonly string[]
  readonly sshClean?: boolean
  readonly relayPort?: number
  readonly hookTimeout?: string
}

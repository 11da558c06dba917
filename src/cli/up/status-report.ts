/** The facts that `polycast status` gathers, and the report that it makes of them. */
import type { AgentInfo, AgentStatus } from '../../agent/api/http/schemas/schemas.ts'
import type { ListedMember } from '../../agent/api/http/schemas/schemas-gossip.ts'
import type { SilentAgent } from '../../agent/operations/setup/silent-agent.ts'

/** The document of `--json`. */
export interface Status {
  /** `silent` means that the API does not answer, and either the agent's process is running or the API is on another machine. */
  readonly state: 'running' | 'silent' | 'down'
  readonly api: string
  readonly agent?: AgentInfo & { readonly transfers?: number; readonly certificateExpiresAt?: number }
  /** The members that the agent knows, itself included. `retired` ones are not expected any more. */
  readonly cluster?: Record<'alive' | 'suspect' | 'dead' | 'stopped' | 'retired' | 'seeds', readonly string[]>
  /** Absent if the agent runs on another machine. It has the fields of `SilentAgent` only if the agent does not answer. */
  readonly machine?: Partial<SilentAgent> & {
    readonly dataDirectory?: string
    readonly isService: boolean
    readonly isEnabled?: boolean
    readonly pid?: number
  }
  readonly problems: readonly {
    readonly code: string
    readonly severity: 'problem' | 'warning'
    readonly message: string
    readonly advice: string
  }[]
}

/** The answers of a running agent. */
export interface Answers {
  readonly info: AgentInfo
  readonly members: readonly ListedMember[]
  readonly own: AgentStatus
}

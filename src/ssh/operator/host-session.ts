/**
 * The operator's end of Polycast's process on a host. It checks each answer, because a host may be broken or captured, and parts of its
 * answers reach the other hosts.
 * Records of an installed agent, which may be of another version, are checked only in the fields that the operator reads.
 */
import { isIP } from 'node:net'
import { z } from 'zod'
import type { HostCalls } from '../host/host-calls.ts'
import { CallSession, type Answers } from '../shared/call-session.ts'
import type { RemoteShell, ScriptResult } from '../shared/remote-shell.ts'

export type HostSession = CallSession<HostCalls>

/** See `CallSession.start`. */
export function startSession(shell: RemoteShell, program: string, version: string): Promise<HostSession | ScriptResult> {
  return CallSession.start(shell, program, version, HOST_ANSWERS)
}

const text = z.string().max(64 * 1024)
const texts = z.array(text).max(4096)
const address = z.string().refine((one) => isIP(one) !== 0)
const lastSwitch = z.object({ id: text, hook: text.optional() }).optional()
/** A call without a result. The operator reads nothing of it. */
const nothing = z.unknown()

/** Other hosts send requests to this place, so it must not be able to name another path. */
const portPlace = z.object({
  addresses: z.array(address).max(16),
  port: z.int().min(1).max(65_535),
  secret: z.string().regex(/^[0-9a-f]{32}$/),
})

const HOST_ANSWERS: Answers<HostCalls> = {
  'program.use': nothing,
  'program.serve': portPlace,
  'lists.look': text,
  'port.open': portPlace,
  'port.probe': z.array(address.nullable()),
  'install.inspect': z.object({
    ...{ machine: text, name: text, isNamed: z.boolean(), formerName: text.optional() },
    ...{ addresses: texts, authorities: texts, isSeed: z.boolean() },
    rootFor: z.object({ listedAs: text, groups: z.array(z.int()).max(65_536), path: text }).optional(),
  }),
  'install.up': z.object({
    ...{ changes: texts, version: text.optional(), isOutdated: z.boolean(), command: text, notes: texts },
    agent: z.looseObject({ name: text, isSeed: z.boolean().optional() }).optional(),
    problem: z.looseObject({ code: text, message: text }).optional(),
  }),
  'install.members': z.array(z.looseObject({ name: text, address: text, status: text, tags: z.record(text, text) })),
  'install.token': z.looseObject({ token: text }),
  // Each entry is checked by itself, so that a host with one entry of a later version can still take part.
  'agent.prepare': z.object({ releases: z.array(z.unknown()), warnings: texts, lastSwitch }),
  'agent.start': nothing,
  'agent.settle': nothing,
  'releases.lock': z.object({ holder: z.string().max(256).optional(), releases: z.array(z.unknown()).optional(), lastSwitch }),
  'releases.unlock': nothing,
  'releases.keep': nothing,
}

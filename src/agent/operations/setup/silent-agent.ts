/** Tells what a machine's files and its service say about an agent that does not answer, for `polycast status`. It changes nothing. */
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readSnapshot } from '../../../core/gossip/serf/snapshot.ts'
import { certifiedName } from '../../credentials/certificates/certified-name.ts'
import { lastOwner } from '../startup/copied-directory.ts'
import { readRetirement } from '../startup/retirement.ts'
import { logFileIn } from '../startup/background-log.ts'
import type { OwnAgent } from './bring-down.ts'
import { SERVICE_LOG, serviceLogEnd } from './systemd-unit.ts'

const LOG_END_BYTES = 4096
const LOG_END_LINES = 5

export interface SilentAgent {
  /** Absent if no agent has ever run in the data directory. */
  readonly name?: string
  readonly isSecured: boolean
  readonly isRetired: boolean
  /** The number of other members that its agent expected when it last ran. */
  readonly knownMembers: number
  /** The place of the log, and its last lines. */
  readonly log?: { readonly place: string; readonly lines: readonly string[] }
}

/** Describes the agent from its files and its log. Never rejects: files that cannot be read are skipped. */
export async function describeSilent({ directory, service }: OwnAgent): Promise<SilentAgent> {
  const place = service === undefined ? logFileIn(directory!) : SERVICE_LOG
  const end = await (service === undefined ? endOf(place).catch(() => '') : serviceLogEnd())
  const lines = end.split('\n').filter((line) => line !== '')
  const log = lines.length === 0 ? {} : { log: { place, lines: lines.slice(-LOG_END_LINES) } }
  if (directory === undefined) return { isSecured: false, isRetired: false, knownMembers: 0, ...log }
  const certified = certifiedName(directory)
  const name = certified ?? (await lastOwner(directory))
  const snapshot = await readFile(join(directory, 'gossip', 'snapshot'), 'utf8').catch(() => '')
  const { members, stopped } = readSnapshot(snapshot.split('\n'), false)
  return {
    name,
    isSecured: certified !== undefined,
    isRetired: (await readRetirement(directory)) !== undefined,
    knownMembers: members.size + stopped.size,
    ...log,
  }
}

/** The last whole lines of a file. */
async function endOf(path: string): Promise<string> {
  await using file = await open(path)
  const position = Math.max(0, (await file.stat()).size - LOG_END_BYTES)
  const { buffer, bytesRead } = await file.read(Buffer.alloc(LOG_END_BYTES), 0, LOG_END_BYTES, position)
  return buffer.toString('utf8', position === 0 ? 0 : buffer.indexOf('\n') + 1, bytesRead)
}

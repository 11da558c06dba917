/**
 * Finds out for `polycast status` whether the seeds have shut this node out. Nobody tells a revoked member: the others change the gossip
 * key, and it sees them fall silent. So a node that misses members asks the seeds. An outbound member learns it from its standing link.
 */
import { requestIntroduction } from '../../credentials/certificates/join-client.ts'
import { readMaterial } from '../../credentials/certificates/read-material.ts'
import { allSeedPlaces } from '../../credentials/certificates/seed-places.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import type { ErrorCode } from '../../../system/error-table.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { Member } from '../../cluster/membership/member.ts'

const MAX_ASKED = 3
/** Silent seeds delay `status` by this much. The command itself waits 5 s for the agent. */
const ASK_MS = 2000
/** The refusals that last until the machine joins again. */
const FINAL: ReadonlySet<ErrorCode> = new Set(['certificate-revoked', 'certificate-replaced', 'certificate-lapsed'])

/** The refusal of this node's certificate by the first seed that answers. Undefined if there is none or no sign of one. Never rejects. */
export async function findOwnRefusal(dataDirectory: string, self: Member, members: readonly Member[]): Promise<PolycastError | undefined> {
  if (!mayBeShutOut(self, members)) return undefined
  // If no seed answers, `status` reports the missing members. Renewal reports trust files that cannot be used.
  const fault = await askForFault(dataDirectory, self).catch(() => undefined)
  return fault !== undefined && FINAL.has(fault.code) ? fault : undefined
}

/** Whether a member that gossips has lost another member, or has met none. */
function mayBeShutOut(self: Member, members: readonly Member[]): boolean {
  const others = members.filter(({ name, status }) => name !== self.name && status !== 'left')
  return self.outbound === undefined && (others.length === 0 || others.some(({ status }) => status !== 'alive'))
}

async function askForFault(dataDirectory: string, self: Member): Promise<PolycastError | undefined> {
  const material = await readMaterial(dataDirectory)
  if (material === undefined) return undefined
  const places = await allSeedPlaces(new TrustFiles(dataDirectory))
  const others = places.filter(({ host, swarmPort }) => host !== self.address || swarmPort !== self.swarmPort)
  const done = new AbortController()
  const timer = setTimeout(() => done.abort(), ASK_MS)
  const answers = others.slice(0, MAX_ASKED).map(async ({ host, swarmPort: port }) => {
    const { name, itsFault, ownFault } = await requestIntroduction({ host, port }, material, done.signal)
    if (name === self.name || itsFault !== undefined) throw new Error(`${name} is no witness`)
    return ownFault
  })
  return Promise.any(answers).finally(() => {
    clearTimeout(timer)
    done.abort()
  })
}

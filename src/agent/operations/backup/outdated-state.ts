/**
 * Removes from an unpacked backup everything that the cluster may have moved beyond. A restored node then claims nothing that it cannot
 * know. It learns the rest from the others, as a node does that has lost its disk.
 *
 * Gossip needs nothing here. A node raises its incarnation when it hears of an older life, takes its generation from the clock, and
 * ignores the events from before a join.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { KeptTable } from '../../live/chains/kept-table.ts'
import type { ChainRecord } from '../../live/chains/own-parts.ts'
import { idOf } from '../../deliveries/orders/failover/order-records.ts'
import { Ledger } from '../../deliveries/orders/ledger/ledger.ts'
import { RecordStore } from '../../cluster/records/record-store.ts'
import { readRevocations } from '../../credentials/certificates/revocations.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { restoreMarkIn, lastClaimIn, recordedRights, restoreChange, rightsChange, rightsOfToken } from '../../security/trust/name-rights.ts'
import { tokenOf } from '../../security/trust/token-records.ts'

export interface Dropped {
  /** The deliveries that had not ended at the time of the backup. This node does not go on with them by itself. */
  readonly openDeliveries: readonly string[]
}

/** `createdAt` is the time of the backup. Errors: data-dir-unusable, no-space. */
export async function dropOutdated(directory: string, createdAt: number): Promise<Dropped> {
  const own = await dropOpenWork(join(directory, 'catalog'), createdAt)
  const copied = await dropOpenRecords(directory, createdAt)
  await endEpochs(directory)
  return { openDeliveries: [...new Set([...own, ...copied])] }
}

async function dropOpenWork(path: string, createdAt: number): Promise<string[]> {
  const ledger = await Ledger.open(path)
  const reason = `it was open in the backup of ${new Date(createdAt).toISOString()}, from which this node was restored`
  return ledger.dropOpenWork(reason).finally(() => ledger.close())
}

async function dropOpenRecords(directory: string, createdAt: number): Promise<string[]> {
  const path = join(directory, 'records')
  if (!existsSync(path)) return []
  const records = await RecordStore.open(path)
  try {
    await dateRights(records, directory, createdAt)
    return (await records.dropOpen()).map((subject) => idOf(subject)!)
  } finally {
    await records.close()
  }
}

/**
 * Marks the rights of each name as those of the backup, since the operator may have narrowed them later. Rights that only a join token
 * tells are copied from it, because the tokens are dropped.
 */
async function dateRights(store: RecordStore, directory: string, at: number): Promise<void> {
  const tokens = new Map([...store.subjects('token')].flatMap((subject) => tokenOf(store.get(subject)!) ?? []).map((one) => [one.id, one]))
  const { revokedNames, replacedNames } = readRevocations(await new TrustFiles(directory).read('revoked'))
  const date = (subject: string): Promise<boolean> => {
    const [records, name] = [store.get(subject)!, subject.slice('machine/'.length)]
    const token = recordedRights(records) === undefined ? tokens.get(lastClaimIn(records)?.token ?? '') : undefined
    // The mark of an earlier restore counts until the name's rights are written again.
    const earlier = restoreMarkIn(records)
    const hasEnded = earlier?.hasEnded === true || Math.max(revokedNames.get(name) ?? 0, replacedNames.get(name) ?? 0) > at
    const changes = [restoreChange({ at: earlier?.at ?? at, hasEnded }), ...(token ? [rightsChange(records, rightsOfToken(token))] : [])]
    // With the backup's time as their stamp, these records lose against all that other seeds have written since.
    const held = changes.map(({ key, value }) => ({ key, value: JSON.stringify(value), by: '', term: 0, stamp: at, at: 0 }))
    return store.put(subject, held)
  }
  await Promise.all([...store.subjects('machine')].map(date))
}

/** Subscribers may have read beyond the backup. A chain from another home begins a new epoch, so no number is used twice. */
async function endEpochs(directory: string): Promise<void> {
  const chains = await KeptTable.open<ChainRecord>(join(directory, 'chains', 'own'))
  try {
    for (const [name, record] of [...chains.values]) {
      const parts = record.parts.filter(({ id }) => existsSync(join(directory, 'contents', id)))
      await chains.set(name, { ...record, parts, home: '' })
    }
  } finally {
    await chains.close()
  }
}

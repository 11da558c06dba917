/**
 * Finds out whether the data directory is a copy of another node's. Machine images, snapshots and backups bring a directory to other
 * machines. Its contents are valid there, but its deliveries, gets and tags belong to the original node alone.
 *
 * A node that finds another name in the directory was either renamed or has a copy. A copy made file by file has another inode, and a copy
 * in a machine image is on a machine with another id. If neither differs, the node counts as renamed.
 */
import { createHash, randomBytes } from 'node:crypto'
import { mkdir, readFile, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Ledger } from '../../deliveries/orders/ledger/ledger.ts'
import { fail, serialiseError } from '../../../system/errors.ts'
import { fromErrno } from '../../../system/errno.ts'
import { replaceFile } from '../../transfer/store/disk/files.ts'

/** The node that used the directory last. */
export interface Owner {
  readonly node: string
  /** A hash of the machine's id; '' if the system has none. */
  readonly machine: string
  /** The directory's inode number; '' before it exists. */
  readonly inode: string
  /** Set by `markAsCopy`. */
  readonly isCopy?: boolean
}

const ownerFile = (directory: string): string => join(directory, 'gossip', 'owner')

/** Describes this process's node as the owner of a directory. */
export async function describeOwner(directory: string, node: string): Promise<Owner> {
  const inode = await stat(directory, { bigint: true }).then(
    ({ ino }) => String(ino),
    () => '',
  ) // the first start
  const id = (await readFile('/etc/machine-id', 'utf8').catch(() => '')).trim()
  // The machine's id is confidential, so only a hash of it is stored.
  const machine = /^[0-9a-f]{32}$/.test(id) ? createHash('sha256').update(`polycast ${id}`).digest('hex').slice(0, 32) : ''
  return { node, machine, inode }
}

/**
 * Returns the original node's name if the directory is a copy, else undefined. Writes nothing, because another agent may be using the
 * directory.
 */
export async function findOriginal(directory: string, self: Owner): Promise<string | undefined> {
  const owner = await readOwner(directory)
  if (typeof owner?.node !== 'string' || owner.node === self.node) return undefined
  return owner.isCopy === true || differs(owner, self, 'machine') || differs(owner, self, 'inode') ? owner.node : undefined
}

/** Whether the directory was last used on a machine with another id, and no command has accepted that since. */
export async function isFromOtherMachine(directory: string): Promise<boolean> {
  const owner = await readOwner(directory)
  return owner !== null && owner.isCopy !== true && differs(owner, await describeOwner(directory, ''), 'machine')
}

/** Marks the directory as a copy, so a node with another name drops its orders and tags. Errors: data-dir-unusable, no-space. */
export async function markAsCopy(directory: string): Promise<void> {
  const [file, owner] = [ownerFile(directory), await readOwner(directory)]
  if (owner === null) return
  // Written in place, so the file stays the agent's also when root does this.
  await writeFile(file, `${JSON.stringify({ ...owner, isCopy: true })}\n`, { flush: true }).catch((error: unknown) =>
    Promise.reject(fromErrno(error, { doing: 'data-dir', path: file })),
  )
}

function differs(owner: Partial<Owner>, self: Owner, key: 'machine' | 'inode'): boolean {
  return (owner[key] ?? '') !== '' && self[key] !== '' && owner[key] !== self[key]
}

/** The name of the node that used the directory last, if that is recorded. */
export async function lastOwner(directory: string): Promise<string | undefined> {
  const node = (await readOwner(directory))?.node
  return typeof node === 'string' ? node : undefined
}

async function readOwner(directory: string): Promise<Partial<Owner> | null> {
  try {
    return JSON.parse(await readFile(ownerFile(directory), 'utf8')) as Partial<Owner> | null
  } catch {
    return null // the first start, or the first with a version that records the owner
  }
}

/** Records this node as the owner. The directory must be locked. Errors: data-dir-unusable, no-space. */
export async function claimDirectory(directory: string, node: string): Promise<void> {
  const file = ownerFile(directory)
  const text = `${JSON.stringify(await describeOwner(directory, node))}\n`
  try {
    if ((await readFile(file, 'utf8').catch(() => '')) === text) return
    await mkdir(dirname(file), { recursive: true })
    await replaceFile(file, Buffer.from(text))
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path: file })
  }
}

/**
 * Cancels the running work in the ledger of a copied directory. Outputs that were being put into place are still finished, because the
 * copy may hold only half of them. Errors: data-dir-unusable, no-space.
 */
export async function endCopiedOrders(ledgerPath: string, original: string): Promise<void> {
  const ledger = await Ledger.open(ledgerPath)
  try {
    const at = Date.now()
    const error = serialiseError(fail('cancelled', { reason: `it belongs to ${original}, whose data directory was copied to this node` }))
    await ledger.record({ t: 'series', id: randomBytes(8).toString('hex') })
    for (const { id, ended, untold } of [...ledger.orders.values()]) {
      if (ended === undefined) await ledger.record({ t: 'order-ended', id, at, isCancelled: true, sentBytes: 0, error })
      else if (untold !== undefined) await ledger.record({ t: 'order-ended', id, ...ended })
    }
    for (const { id, ended } of [...ledger.gets.values()])
      if (ended === undefined) await ledger.record({ t: 'get-ended', id, at, isCancelled: true, error })
    for (const { id, receipt, isPlacing, isAcknowledged } of [...ledger.inbounds.values()]) {
      if (isAcknowledged || isPlacing === true) continue
      const failed = {
        member: original,
        status: 'failed',
        error,
        totalBytes: 0,
        receivedBytes: 0,
        reusedBytes: 0,
        durationMs: 0,
        at,
      } as const
      if (receipt === undefined) await ledger.record({ t: 'inbound-receipt', id, receipt: failed, endedAt: at })
      await ledger.record({ t: 'inbound-acknowledged', id })
    }
    await ledger.sync()
    // Standing orders are offered to this node too, and it must not answer them with the original's receipts.
    await ledger.forgetInbounds(({ isStanding, isAcknowledged }) => isStanding === true && isAcknowledged)
  } finally {
    await ledger.close()
  }
}

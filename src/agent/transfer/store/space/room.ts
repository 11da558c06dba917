/**
 * Makes room within the quota and on the disk. The quota counts each content with the size that it will have when complete.
 * eviction-order.ts chooses the contents to evict, and the store removes them.
 *
 * A quota in bytes is strict: a content that does not fit is refused. A quota as a share of the disk, and the space to keep free, only
 * limit older contents. These are evicted when a new one comes, and the new one is refused only if the disk cannot hold it.
 */
import { fail, noRoom } from '../../../../system/errors.ts'
import { rethrow } from '../../../../system/errno.ts'
import type { StoreLimits } from '../contract.ts'
import type { EvictionOrder } from './eviction-order.ts'
import { diskSpace, writableBytes, type DiskSpace } from './free-space.ts'
import { diskBytes } from './garbage.ts'
import type { Content } from '../stored-content.ts'
import { maxKeptBytes } from '../versions/kept-versions.ts'

/** The limits of a `Room`, and its access to the store. */
export interface RoomOptions {
  /** Where the contents lie. */
  readonly directory: string
  readonly limits: StoreLimits
  readonly order: EvictionOrder<Content>
  /** See `Store.setOtherBytes`. */
  readonly otherBytes: number
  /** Older contents are evicted beyond this number. */
  maxContents(): number
  /** Contents that are not complete. */
  partial(): Iterable<Content>
  /** The contents in delivered files that may be earlier versions of `content`, because they have its name or are at its destination. */
  earlierVersions(content: Content): Iterable<Content>
  /** Partial contents that were last used before this time go first. */
  expiredBefore(): number
  /** See `StageRoom.giveWay`. */
  dropStagesFor(bytes: number): Promise<void>
  /** Removes a content; it leaves the order at once. */
  evict(content: Content): Promise<void>
}

/** The cap on `keepFree` as a share, bytes. A share of a large disk is more than other programs need at once. */
const MAX_KEPT_FREE = 20 * 1024 ** 3
/** The disk is checked again when contents have grown by this share of the free space, and by at least `LOOK_AFTER_BYTES`. */
const LOOK_AFTER_SHARE = 1 / 16
const LOOK_AFTER_BYTES = 1024 * 1024

/** Counts the disk that a store's contents take, and keeps them within its limits. */
export class Room {
  readonly #options: RoomOptions
  #limits: StoreLimits
  #usedBytes: number
  #otherBytes: number
  #disk: DiskSpace = { freeBytes: Infinity, totalBytes: Infinity, sizeBytes: Infinity }
  /** Bytes by which contents have grown since the disk was last checked. */
  #grownBytes = 0

  constructor(options: RoomOptions) {
    this.#options = options
    this.#limits = options.limits
    this.#usedBytes = this.#otherBytes = options.otherBytes
  }

  /** Bytes that count against the quota. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  /** The part of `usedBytes` that is not in contents. */
  get otherBytes(): number {
    return this.#otherBytes
  }

  /** The quota in bytes, even if it was given as a share. Infinity for none. */
  get quotaBytes(): number {
    return bytesOf(this.#limits.quota, this.#disk) ?? Infinity
  }

  /** Bytes of disk that the contents being fetched still need. */
  get promisedBytes(): number {
    let bytes = 0
    for (const content of this.#options.partial()) if (content.isHeld) bytes += unwrittenBytes(content)
    return bytes
  }

  /**
   * The most bytes that kept versions may take, if they take `keptBytes` now and `moreBytes` are about to be written. They get only room
   * that the contents leave, and at most half of the disk's spare room. Rejects with `data-dir-unusable`.
   */
  async roomForVersions(keptBytes: number, moreBytes: number): Promise<number> {
    const { directory } = this.#options
    const { freeBytes, totalBytes } = await diskSpace(directory).catch(rethrow('data-dir', directory))
    const spareBytes = keptBytes + freeBytes - Math.max(0, this.#wantedFreeBytes) - this.promisedBytes - moreBytes
    return Math.min(maxKeptBytes(totalBytes, spareBytes), this.quotaBytes - this.#usedBytes)
  }

  /** Counts a found content with its size as known now. Call it again when more is known. Nothing is evicted. */
  recount(content: Content): void {
    if (content.isRemoved) return
    const bytes = content.wantedBytes()
    this.#usedBytes += bytes - content.reservedBytes
    content.reservedBytes = bytes
  }

  /** Stops counting a content. */
  release(content: Content): void {
    this.#usedBytes -= content.reservedBytes
    content.reservedBytes = 0
  }

  /** Reserves all that a content is known to need. Rejects with `quota-exceeded`, or with `no-space` for one that grows too large. */
  async reserve(content: Content): Promise<void> {
    const wanted = content.wantedBytes()
    const more = wanted - content.reservedBytes
    if (more <= 0) return
    const victims = this.#victimsFor(more, content)
    content.reservedBytes = wanted
    this.#usedBytes += more
    this.#grownBytes += more
    await this.#evict(victims)
    const isNew = more === wanted // then `checkDisk` follows
    if (isNew || this.#grownBytes <= Math.max(LOOK_AFTER_BYTES, LOOK_AFTER_SHARE * this.#disk.freeBytes)) return
    if (await this.#mayGrow(content)) return
    this.#recede(content, more)
    throw fail('no-space', { path: this.#options.directory, variant: 'keep-free' })
  }

  /** Throws `quota-exceeded` if a new content that needs `bytes` would be refused now. Nothing is evicted. */
  checkQuota(bytes: number): void {
    this.#victimsFor(bytes)
  }

  /** See `Store.checkGrowth`. */
  async checkGrowth(totalBytes: number, moreBytes: number): Promise<void> {
    const { directory } = this.#options
    const leftBytes = (await diskSpace(directory).catch(rethrow('data-dir', directory))).freeBytes - moreBytes
    if (leftBytes < Math.min(this.#wantedFreeBytes, totalBytes)) throw fail('no-space', { path: directory, variant: 'keep-free' })
  }

  /** Whether a content needs more than all of a quota in bytes, so that no eviction could make room for it. */
  canNeverHold(content: Content): boolean {
    return this.#isFirm && content.wantedBytes() > this.quotaBytes
  }

  /** See `Store.setOtherBytes`. */
  async setOtherBytes(bytes: number, isReserving: boolean): Promise<void> {
    const more = bytes - this.#otherBytes
    const victims = isReserving && more > 0 ? this.#victimsFor(more) : []
    this.#otherBytes = bytes
    this.#usedBytes += more
    await this.#evict(victims)
  }

  /**
   * Makes sure that the disk can hold a new content beside those being fetched, or rejects with `no-space`. Chunks that it shares with an
   * older version or with the files at its destination need no room. Their amount is not known yet, so `checkRest` follows.
   */
  async checkDisk(content: Content): Promise<void> {
    await this.#dropStagesFor(content)
    const { freeBytes } = await this.look()
    const promised = this.#promisedBytes(content)
    const victims = this.#options.order.choose(this.#need(promised - freeBytes, content))
    if (victims !== undefined) await this.#keepFree(content, victims)
    else if (promised > freeBytes + this.#lendableBytes(content)) throw noRoom(this.#options.directory, promised, freeBytes)
  }

  /**
   * Makes sure that the disk can hold the chunks that a content still lacks, or rejects with `no-space`. `searchedBytes` is the part of the
   * content that has been looked for on this disk. This keeps a content that shares less than `checkDisk` assumed from filling the disk.
   */
  async checkRest(content: Content, searchedBytes: number): Promise<void> {
    if (content.dataBytes <= this.#disk.freeBytes) return
    await this.#dropStagesFor(content)
    const { directory, order } = this.#options
    const freeBytes = await writableBytes(directory).catch(rethrow('data-dir', directory))
    // Blocks may be allocated ahead of the writes.
    const takenBytes = Math.max(content.haveBytes, diskBytes(content.directory))
    const neededBytes = Math.min(searchedBytes, content.diskBytes) - takenBytes
    if (neededBytes <= freeBytes) return
    const victims = order.choose(this.#need(neededBytes - freeBytes, content))
    if (victims === undefined) throw noRoom(directory, neededBytes, freeBytes)
    await this.#evict(victims)
  }

  async setLimits(limits: StoreLimits): Promise<void> {
    const isSame = limits.quota === this.#limits.quota
    this.#limits = limits
    if (!isSame) await this.shrink(this.#usedBytes)
  }

  /** Evicts contents, if possible, so that a usage of `bytes` comes down to a quota in bytes. */
  async shrink(bytes: number): Promise<void> {
    if (this.#isFirm) await this.#evict(this.#options.order.choose(this.#need(bytes - this.quotaBytes)) ?? [])
  }

  /** Whether the quota is a number of bytes, and not a share. */
  get #isFirm(): boolean {
    return this.#limits.quota > 1
  }

  /** The contents to evict so that `more` bytes fit into a quota in bytes. Throws `quota-exceeded`. */
  #victimsFor(more: number, content?: Content): Content[] {
    const { order } = this.#options
    const quota = this.#isFirm ? this.quotaBytes : Infinity
    const victims = order.choose(this.#need(this.#usedBytes + more - quota, content))
    if (victims !== undefined) return victims
    // The figures are those of the whole content, of which `more` may be only the last step.
    const reservedBytes = content?.reservedBytes ?? 0
    const free = Math.max(0, quota - this.#usedBytes + reservedBytes + order.evictableBytes(content))
    const figures = { needed: reservedBytes + more, quota, free }
    if (figures.needed > quota) throw fail('quota-exceeded', { ...figures, variant: 'too-large' })
    const isGrowing = content !== undefined && content.totalBytes === undefined
    throw fail('quota-exceeded', isGrowing ? { ...figures, variant: 'growing' } : figures)
  }

  /** Finds out how large and how full the disk is. Rejects with `data-dir-unusable`. */
  async look(): Promise<DiskSpace> {
    const { directory } = this.#options
    this.#grownBytes = 0
    this.#disk = await diskSpace(directory).catch(rethrow('data-dir', directory))
    return this.#disk
  }

  /** Makes room for a content that has grown. A content of unknown size must not fill the disk, which other programs need too. */
  async #mayGrow(content: Content): Promise<boolean> {
    await this.#dropStagesFor(content)
    const { freeBytes } = await this.look()
    const lackingBytes = await this.#keepFree(content, [])
    return content.totalBytes !== undefined || lackingBytes <= 0 || content.reservedBytes <= freeBytes
  }

  /** Takes back a reservation that was just made. The disk is checked again the next time that a content grows. */
  #recede(content: Content, bytes: number): void {
    if (content.isRemoved) return
    content.reservedBytes -= bytes
    this.#usedBytes -= bytes
    this.#grownBytes = Infinity
  }

  /**
   * Evicts `victims`. Then evicts contents that nobody will miss, while contents exceed their share or too little space is free.
   * Returns the bytes of free space that are still lacking.
   */
  async #keepFree(content: Content, victims: readonly Content[]): Promise<number> {
    const lackingBytes = this.#promisedBytes(content) + this.#wantedFreeBytes - this.#disk.freeBytes - sumOf(victims)
    const evicted = this.#evict(victims)
    const tooMuch = Math.max(this.#usedBytes - this.quotaBytes, lackingBytes)
    const { order } = this.#options
    const others = order.chooseGently({ ...this.#need(tooMuch, content), count: order.size - this.#options.maxContents() })
    const freedBytes = sumOf(others)
    await Promise.all([evicted, this.#evict(others)])
    return lackingBytes - freedBytes
  }

  /** `keepFree` in bytes; -Infinity for none. */
  get #wantedFreeBytes(): number {
    const { keepFree } = this.#limits
    return Math.min(bytesOf(keepFree, this.#disk) ?? -Infinity, keepFree > 1 ? Infinity : MAX_KEPT_FREE)
  }

  /**
   * Drops early stages that are in a content's way, so that no content is refused or evicted because of them.
   * The content's bytes count twice, because its output may need the same room again.
   */
  #dropStagesFor(content: Content): Promise<void> {
    return this.#options.dropStagesFor((content.isHeld ? 0 : 2 * unwrittenBytes(content)) + Math.max(0, this.#wantedFreeBytes))
  }

  /** Like `promisedBytes`, but includes `content` even if it is not held yet. */
  #promisedBytes(content: Content): number {
    let bytes = unwrittenBytes(content)
    for (const other of this.#options.partial()) if (other.isHeld && other !== content) bytes += unwrittenBytes(other)
    return bytes
  }

  /** The most bytes that a content may find in files of the machine. */
  #lendableBytes(content: Content): number {
    let bytes = content.present?.totalBytes ?? 0
    for (const other of this.#options.earlierVersions(content)) if (other !== content) bytes = Math.max(bytes, other.totalBytes ?? 0)
    return bytes
  }

  #need(bytes: number, content?: Content): Parameters<EvictionOrder<Content>['choose']>[0] {
    return { bytes, expiredBefore: this.#options.expiredBefore(), for: content }
  }

  async #evict(victims: readonly Content[]): Promise<void> {
    await Promise.all(victims.map((victim) => this.#options.evict(victim)))
  }
}

function unwrittenBytes({ reservedBytes, diskBytes: mostBytes, haveBytes }: Content): number {
  return Math.max(0, Math.min(reservedBytes, mostBytes) - haveBytes)
}

function sumOf(contents: readonly Content[]): number {
  return contents.reduce((sum, { reservedBytes }) => sum + reservedBytes, 0)
}

/** A limit in bytes; undefined for none. */
export function bytesOf(limit: number, { totalBytes }: DiskSpace): number | undefined {
  if (limit > 1) return limit
  return limit === 0 || totalBytes === Infinity ? undefined : limit * totalBytes
}

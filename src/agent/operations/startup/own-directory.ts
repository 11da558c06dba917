/**
 * The part of a data directory that describes the node itself: its owner, the tags that commands have set, and whether it is retired.
 * It is read before the directory is locked, because the data plane takes the lock and needs the tags. It is written only afterwards.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { AgentConfig } from '../config/options.ts'
import { claimDirectory, describeOwner, endCopiedOrders, findOriginal } from './copied-directory.ts'
import { asPolycastError } from '../../../system/errors.ts'
import { logFunctionOf } from '../../monitoring/log.ts'
import type { Logger } from '../../monitoring/log.ts'
import { logFileIn } from './background-log.ts'
import { OwnTags, type OwnTagsOptions } from './own-tags.ts'
import { endRetirement, markRetired, readRetirement } from './retirement.ts'

export class OwnDirectory {
  readonly tags: OwnTags
  readonly #config: AgentConfig
  readonly #log: Logger
  /** The original node, if this directory is a copy. */
  readonly #original: string | undefined

  private constructor(config: AgentConfig, log: Logger, original: string | undefined, tags: OwnTags) {
    this.#config = config
    this.#log = log
    this.#original = original
    this.tags = tags
  }

  /** `certified` is given in a secured cluster. Errors: those of `OwnTags.read`. */
  static async look(
    config: AgentConfig,
    log: Logger,
    certified?: Pick<OwnTagsOptions, 'hasSeedRole' | 'fixed' | 'limitedAs'>,
  ): Promise<OwnDirectory> {
    const { dataDirectory, name, tags: configured } = config
    const original = await findOriginal(dataDirectory, await describeOwner(dataDirectory, name))
    const tags = await OwnTags.read({
      file: join(dataDirectory, 'gossip', 'tags'),
      original,
      configured,
      ...certified,
      log: logFunctionOf(log),
    })
    return new OwnDirectory(config, log, original, tags)
  }

  /**
   * How a retired node stays away; undefined for any other. The directory must be locked.
   *
   * A reboot never brings the node back. Another start does if the node knows where to go: by the option `join`, or by the seeds of its
   * secured cluster. The seeds do not count for an agent that `polycast up` runs in the background, because that command brings it back.
   * In a cluster that is not secured, a node that was started by hand lets others join it, because `polycast up` cannot be used there.
   * A copied directory counts as a new machine, which is not retired.
   */
  async retirement(isSecured: boolean): Promise<'closed' | 'passive' | undefined> {
    const { dataDirectory, join: addresses } = this.#config
    const mark = await readRetirement(dataDirectory)
    if (mark === undefined) return undefined
    const knowsTheWay = addresses.length > 0 || (isSecured && mark.mayReturnBySeeds && !existsSync(logFileIn(dataDirectory)))
    if (this.#original !== undefined || (mark.isSameBoot && knowsTheWay)) {
      this.#log.info({}, 'this machine was retired by polycast leave, and returns to the cluster by this start')
      await this.setRetired(false)
      return undefined
    }
    this.#log.warn({ logCode: 'machine-retired' }, 'this machine was retired by polycast leave, and stays out of the cluster')
    return mark.isSameBoot && !isSecured ? 'passive' : 'closed'
  }

  /** Never rejects. */
  async setRetired(isRetired: boolean): Promise<void> {
    await (isRetired ? markRetired : endRetirement)(this.#config.dataDirectory).catch((error: unknown) => {
      const fields = { logCode: 'retirement-not-written', isRetired, reason: asPolycastError(error).message } as const
      this.#log.warn(fields, 'the next start may not know whether this machine is retired')
    })
  }

  /** Makes the directory this node's own. It must be locked by now. Errors, only for a copy: data-dir-unusable, no-space. */
  async take(): Promise<void> {
    const { dataDirectory, name } = this.#config
    if (this.#original !== undefined) {
      this.#log.info({ original: this.#original }, 'the data directory is a copy: what the first node was told to do is left to that one')
      await endCopiedOrders(join(dataDirectory, 'catalog'), this.#original)
    }
    await this.tags.keep()
    try {
      await claimDirectory(dataDirectory, name)
    } catch (error) {
      // An agent must start on a full disk, so that somebody can free space. A copy is the exception: without the new owner on disk, the
      // next start would cancel this node's orders as those of the original node.
      if (this.#original !== undefined) throw error
      this.#log.warn(
        { logCode: 'directory-owner-not-written', reason: asPolycastError(error).message },
        'the owner of this data directory cannot be recorded; a copy of it would resume the orders of this node',
      )
    }
  }
}

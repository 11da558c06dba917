/** Carries out the steps of an order on a receiver: it stages and switches releases, and runs hooks. docs/specs/18-releases.md. */
import { TREE_MEDIA_TYPE } from '../../../core/content/tree.ts'
import type { ServiceLog } from '../../calls/member-calls.ts'
import type { DataPlane } from '../../data-plane/data-plane.ts'
import { fail, serialiseError } from '../../base/errors.ts'
import type { Hooks } from '../../releases/hooks.ts'
import type { ReleaseOrder, ReleasePlace, Releases, Switched } from '../../releases/releases.ts'
import type { WriteContent } from '../../releases/release-staging.ts'
import type { InboundRecord } from '../ledger/catalog.ts'
import type { Receipt } from '../delivery-info.ts'
import type { Steps } from './steps.ts'

interface Parts {
  readonly dataPlane: DataPlane
  readonly hooks: Hooks
  readonly log: ServiceLog
}

/** The part of a receipt that a step decides. */
export type Outcome = Pick<Receipt, 'status'> & Partial<Receipt>

export class ReceiverSteps {
  readonly #parts: Parts
  #releases: Promise<Releases> | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Refuses steps that cannot be taken here, before anything is fetched. Errors: hook-unknown, those of `Releases.check`. */
  async check({ hook, isRelease, undoes }: Steps, place: ReleasePlace): Promise<void> {
    // An undo may find nothing to do.
    if (undoes !== undefined) return
    if (hook !== undefined) this.#parts.hooks.check(hook)
    if (isRelease === true) await (await this.#open()).check(place)
  }

  /** Writes a release into its folder. */
  async stage(record: InboundRecord, place: ReleasePlace, contentId: string, write: WriteContent): Promise<Pick<Receipt, 'files'>> {
    const { files } = await (await this.#open()).stage(place, await this.#orderOf(record, contentId), write)
    return files === undefined ? {} : { files }
  }

  async switchTo(record: InboundRecord, place: ReleasePlace, contentId: string): Promise<Outcome> {
    // After a failed hook another content is in use; the receipt names the one that was delivered.
    return { ...outcomeOf(await (await this.#open()).switchTo(place, await this.#orderOf(record, contentId))), contentId }
  }

  async undo({ id: deliveryId, steps: { undoes = '', hook } = {} }: InboundRecord, place: ReleasePlace): Promise<Outcome> {
    return outcomeOf(await (await this.#open()).undo(place, { deliveryId, undoes, ...(hook === undefined ? {} : { hook }) }))
  }

  /** A staged release will not be switched to. Never rejects. */
  async abandon({ id }: InboundRecord, place: ReleasePlace): Promise<void> {
    await (await this.#open()).abandon(place, id)
  }

  /** Runs the hook of a delivery that is no release. There is no way back from that. Errors: shutting-down. */
  async runHook({ id: deliveryId, steps }: InboundRecord, path: string, contentId: string): Promise<Outcome> {
    if (steps?.hook === undefined) return { status: 'done' }
    const hook = await this.#parts.hooks.run(steps.hook, { deliveryId, action: 'deliver', path, dest: path, contentId })
    if (hook.problem === undefined) return { status: 'done', hook }
    const outcome = `the new content stays at ${path}, for only a release can be switched back`
    return outcomeOf({ hook, error: fail('hook-failed', { name: hook.name, problem: hook.problem, outcome }) })
  }

  async #orderOf({ id: deliveryId, name, placing, steps: { hook, keep } = {} }: InboundRecord, contentId: string): Promise<ReleaseOrder> {
    const isTree = (await this.#parts.dataPlane.content(contentId))?.mediaType === TREE_MEDIA_TYPE
    return {
      deliveryId,
      contentId,
      name,
      isTree,
      ...(placing === undefined ? {} : { placing }),
      ...(hook === undefined ? {} : { hook }),
      ...(keep === undefined ? {} : { keep }),
    }
  }

  /** Loads the module at its first use, because most nodes never get a release. */
  #open(): Promise<Releases> {
    this.#releases ??= import('../../releases/releases.ts').then(({ Releases }) => new Releases(this.#parts))
    return this.#releases
  }
}

function outcomeOf({ error, ...switched }: Switched): Outcome {
  return error === undefined ? { status: 'done', ...switched } : { status: 'failed', error: serialiseError(error), ...switched }
}

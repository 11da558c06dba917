/**
 * An upgrade of the agent itself (docs/specs/26-upgrades.md). The final step begins a trial, and the agent stops. The order is resumed
 * afterwards: the new program finds its own version and is done, and the old one reports why the trial has failed, or has the order
 * start over if the trial has proved nothing.
 */
import { existsSync } from 'node:fs'
import { fail } from '../../../../../system/errors.ts'
import { orCancelled } from '../../../contents/content-fetcher.ts'
import { reachesCluster } from '../../../upgrades/program-trial.ts'
import type { ProgramStep } from '../../rolling/steps.ts'
import type { OrderContent } from '../order-content.ts'
import type { Fetched, OrderKind } from '../order-kind.ts'

export function programKind(content: OrderContent, offered: ProgramStep): OrderKind {
  const { parts, record, signal } = content
  const program = parts.program!
  const { folder, version } = program
  const place = { path: folder.path, roots: [folder.path] }
  const file = folder.fileOf(offered)

  async function stage(): Promise<Fetched> {
    // A program that was given up after its upgrade gets no further try.
    const loss = record.isRepair === true ? program.lossOf(offered) : undefined
    if (loss !== undefined) throw loss
    const isInconclusive = await program.judgeTrial(record.id, (withinMs) => reachesCluster(parts.calls, withinMs, signal))
    if (isInconclusive && record.isPlacing === true) return { result: { isInconclusive } }
    program.check(offered)
    await parts.dataPlane.checkRoom(record.ticket, file)
    await content.prepareUpdate(folder.path, folder.path)
    // Most of the new executable is Node, whose chunks are in the running one.
    const { contentId } = await content.fetch({ dest: process.execPath })
    await content.write(contentId, { ...place, path: file }, [])
    // The store may have taken its chunks from an executable that has failed, so that is removed only now.
    await folder.tidy(offered)
    await program.examine(offered, signal)
    const apply = async (): Promise<never> => {
      // The consent may have been withdrawn while the order waited for its turn.
      program.check(offered)
      const needsAnswer = !parts.calls.self.isSeed || parts.calls.live().some(({ swarmPort }) => swarmPort > 0)
      await program.beginTrial(offered, { deliveryId: record.id, contentId, needsAnswer })
      throw fail('shutting-down', {})
    }
    return { final: { place, contentId, isGone: async () => !existsSync(file), apply } }
  }

  return {
    prepare: async () => place.path,
    async fetch() {
      // A program on trial has no right to a receipt yet.
      if (program.trial !== undefined) await orCancelled(new Promise(() => undefined), signal)
      if (!program.runs(offered)) return stage()
      return {
        outcome: { version },
        result: { path: place.path, contentId: program.delivered?.contentId ?? offered.sha256, isInPlace: true },
      }
    },
  }
}

/** Answers the calls that change seeds. Most agents never get one, so the code behind them is loaded at its first use. */
import type { Clock } from '../../../system/time/clock.ts'
import type { Calls } from '../../cluster/calls/member-calls.ts'
import type { Caller } from '../../transfer/data-plane/data-plane.ts'
import type { SeedChanges } from './seed-changes.ts'
import type { SeedParts, SeedRole } from './seed-role.ts'

/** Returns the function that loads this node's `SeedChanges`. */
export function serveSeedChanges(
  calls: Pick<Calls, 'handle' | 'handleOnceLoaded'>,
  parts: SeedParts,
  clock: Clock,
): () => Promise<SeedChanges> {
  let loading: Promise<SeedChanges> | undefined
  const load = (): Promise<SeedChanges> =>
    (loading ??= import('./seed-changes.ts').then(({ SeedChanges }) => new SeedChanges(parts, clock)))
  const roleFor = async (from: Caller): Promise<SeedRole> => {
    const { own } = await load()
    own.checkCaller(from)
    return own
  }
  calls.handleOnceLoaded(['seed.status', 'seed.appoint', 'seed.copy', 'seed.resign', 'seed.order'], async () => {
    const { SEED_APPOINT, SEED_COPY, SEED_ORDER, SEED_RESIGN, SEED_STATUS } = await import('./seed-messages.ts')
    calls.handle(SEED_STATUS, async (_params, from) => (await roleFor(from)).status())
    calls.handle(SEED_APPOINT, async ({ enrolment }, from) => (await roleFor(from)).accept(enrolment).then(() => ({})))
    calls.handle(SEED_COPY, async ({ to }, from) => (await roleFor(from)).copyTo(to))
    calls.handle(SEED_RESIGN, async (_params, from) => (await roleFor(from)).resign().then(() => ({})))
    calls.handle(SEED_ORDER, async (order, from) => (await load()).takeOrder(order, from.name))
  })
  return load
}

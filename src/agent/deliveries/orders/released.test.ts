import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { Bed, KIB } from './testing/test-bed.ts'
import { pass, passUntil } from '../../../system/testing/test-time.ts'

const MINUTE = 60_000

test('deliveries that have ended listen to nothing any more, and wait for nothing', async (t) => {
  const bed = await Bed.open(t, ['n1', 'n2'])
  const source = await bed.file('f', randomBytes(KIB))
  /** Counts the listeners and pending timers, which keep a delivery in memory. */
  const kept = (): number[] => [bed.cluster.listeners.size, bed.node('n1').membership.ownListeners.size, bed.clock.pending]
  /** Orders deliveries to live and to dead members, and waits for their end. */
  const order = async (count: number): Promise<void> => {
    for (let k = 0; k < count; k++) {
      const delivery = await bed
        .of('n1')
        .send({ source, selector: 'name=n2,name=gone1,name=gone2', dest: `f${k}`, timeoutMs: 300, allow: ['selector-unmatched'] })
      await passUntil(bed.clock, () => delivery.info().state !== 'running')
    }
  }
  await order(1)
  await pass(bed.clock, MINUTE)
  const afterOne = kept()
  await order(20)
  // The last timers are set after a write to the disk, whose duration is unknown.
  await passUntil(bed.clock, () => kept().every((count, k) => count <= afterOne[k]!))
})

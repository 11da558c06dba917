import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LinkRate } from '../plane-types.ts'
import { LinkSpeed } from './link-speed.ts'

const MB = 1e6

function bed({ pathMs = 0.1, earlier = [] as LinkRate[], hasKernel = true } = {}) {
  const link = {
    name: 'peer',
    acknowledgedBytes: 0,
    busyMs: 0,
    pathMs,
    deliveryBytesPerSec: undefined as number | undefined,
    window: { arrivedBytes: 0 },
  }
  let kernelMs = 0
  const kernelTimes = () => new Map([[link, hasKernel ? kernelMs : undefined]])
  const speed = new LinkSpeed(link, earlier, kernelTimes)
  const isSlow = (areOthersSlow = false): boolean => speed.isSlow(areOthersSlow, kernelTimes)
  /** Sends for a time, of which the kernel had bytes under way for a part. */
  const after = (bytes: number, busyMs: number, inKernelMs: number): boolean => {
    link.window.arrivedBytes = link.acknowledgedBytes += bytes
    link.busyMs += busyMs
    kernelMs += inKernelMs
    return isSlow()
  }
  return { link, isSlow, after }
}

test('a new link counts as slow only if it is far, was slow before, or others are', () => {
  assert.equal(bed().isSlow(), false)
  assert.equal(bed().isSlow(true), true)
  assert.equal(bed({ pathMs: 20 }).isSlow(), true)
  assert.equal(bed({ earlier: [{ member: 'peer', bytesPerSec: MB, bytes: MB, at: 0 }] }).isSlow(), true)
})

test("the kernel's delivery rate decides after the first run, and a whole period corrects a burst", () => {
  const [thin, shaped] = [bed(), bed({ pathMs: 20 })]
  thin.link.deliveryBytesPerSec = MB
  assert.equal(thin.after(100_000, 100, 100), true)
  shaped.link.deliveryBytesPerSec = 2000 * MB
  assert.equal(shaped.after(100_000, 10, 10), false)
  assert.equal(shaped.after(2 * MB, 200, 200), true)
})

test('a link is slow while the network is the limit, and not while the cores are or it outruns the codec', () => {
  const { after } = bed()
  assert.equal(after(5 * MB, 250, 60), false)
  assert.equal(after(28 * MB, 250, 240), true)
  assert.equal(after(20 * MB, 250, 140), true)
  assert.equal(after(10 * MB, 250, 80), false)
  assert.equal(after(300 * MB, 250, 250), false)
  assert.equal(after(0.2 * MB, 250, 80), true)
})

test("without the kernel's figures the acknowledgements decide", () => {
  const { after } = bed({ hasKernel: false })
  assert.deepEqual([after(5 * MB, 250, 0), after(300 * MB, 250, 0)], [true, false])
})

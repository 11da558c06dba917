import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BusyCores } from './busy-cores.ts'
import { FrameLength } from './frame-length.ts'

const RUN_CHUNKS = 4
const RUN_BYTES = 64_000

/** A node that has sent at so many bytes per ms for `ms`, with timers that ran `cpuWaitMs` late. */
function after(ms: number, rate: number, cpuWaitMs = 1): FrameLength {
  const cores = new BusyCores()
  const frames = new FrameLength(cores)
  for (let now = 0; now < ms; now += RUN_BYTES / rate) {
    cores.waited(cpuWaitMs, now)
    frames.sent(RUN_CHUNKS, RUN_BYTES, now)
  }
  return frames
}

test('frames are long on quick links, and on moderate ones only while the cores are busy', () => {
  const runs = (rate: number, cpuWaitMs?: number): number => after(3000, rate, cpuWaitMs).runs(RUN_CHUNKS, 2, 3000)
  assert.deepEqual([runs(1000), runs(6000), runs(60_000)], [1, 1, 4])
  assert.deepEqual([runs(1000, 20), runs(6000, 20)], [1, 8])
})

test('frames are short at the start, after a pause, and where many children share the rate', () => {
  assert.equal(after(100, 6000, 20).runs(RUN_CHUNKS, 2, 100), 1)
  assert.equal(after(3000, 60_000).runs(RUN_CHUNKS, 2, 4500), 1)
  assert.equal(after(3000, 60_000).runs(RUN_CHUNKS, 20, 3000), 1)
})

test('on busy cores the frames stay long after a pause, because the node sends in bursts', () => {
  assert.equal(after(3000, 6000, 20).runs(RUN_CHUNKS, 2, 4000), 8)
})

test('a change of the trees shortens the frames, unless the cores are busy', () => {
  const runs = (cpuWaitMs: number): number => {
    const frames = after(3000, 60_000, cpuWaitMs)
    frames.replanned(3000)
    return frames.runs(RUN_CHUNKS, 2, 3000)
  }
  assert.deepEqual([runs(1), runs(20)], [1, 64])
})

test('a relay keeps the length of the frames that it gets, until only shorter ones have come for a second', () => {
  const frames = new FrameLength()
  frames.arrived(4, 0)
  frames.arrived(1, 500)
  assert.equal(frames.runs(RUN_CHUNKS, 2, 500), 4)
  frames.arrived(2, 1100)
  assert.equal(frames.runs(RUN_CHUNKS, 2, 1100), 2)
})

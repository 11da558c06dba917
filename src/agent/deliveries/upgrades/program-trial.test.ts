import assert from 'node:assert/strict'
import { test } from 'node:test'
import { soak } from './program-trial.ts'

/** The second at which a trial passes, or undefined if it fails. `answers` says at which seconds the cluster answers. */
async function passesAt(trial: Parameters<typeof soak>[0], answers: (second: number) => boolean): Promise<number | undefined> {
  let nowMs = 0
  const schedule = (delayMs: number, then: () => void): (() => void) => {
    nowMs += delayMs
    queueMicrotask(then)
    return () => undefined
  }
  const soaking = { ping: async () => answers(nowMs / 1000), clock: { schedule }, ageMs: () => nowMs, onConnected: async () => undefined }
  return (await soak(trial, soaking)) ? nowMs / 1000 : undefined
}

const TRIAL = { trialMs: 30_000, reachMs: 30_000 }

test('a trial lasts for its whole time from the first answer', async () => {
  assert.equal(await passesAt(TRIAL, (second) => second >= 5), 35)
})

test('an outage lengthens the trial, and a program that loses its seed for good fails', async () => {
  assert.equal(await passesAt(TRIAL, (second) => second <= 10 || second >= 30), 50)
  assert.equal(await passesAt(TRIAL, (second) => second <= 29), undefined)
})

/** Verdicts that a test gives in place of a swarm's judge, which reads the machine's load. The simulator tests when the judge decides. */
import { renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { programWith } from './bundle.ts'
import { until, type Agent } from './cluster.ts'
import type { ForcedVerdict } from './verdict-switch.ts'

/** The program of an origin whose swarms keep their trees until `forceVerdict` is called. */
export function programWithoutJudge(): Promise<string> {
  return programWith('test/testing/verdict-switch.js')
}

/** Gives a verdict on the origin's running swarm, and waits until the origin has logged it. */
export async function forceVerdict(origin: Agent, verdict: ForcedVerdict): Promise<void> {
  const words = verdict.type === 'leaf' ? 'so it no longer relays' : 'becomes a mesh'
  const before = origin.logged(words).length
  const file = path.join(origin.dataDirectory, 'verdict.json')
  writeFileSync(`${file}.new`, JSON.stringify(verdict))
  renameSync(`${file}.new`, file)
  await until(`${origin.name} has carried out ${JSON.stringify(verdict)}`, () => origin.logged(words).length > before)
}

/**
 * Bundled with an agent (`programWith`), it lets a test give the verdicts on the agent's swarms. They keep their trees until the file
 * `verdict.json` appears in the data directory. `forced-verdicts.ts` writes it.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads'

/** With `probe`, the peer is probed until it answers that it can take more, and the swarm then becomes a mesh. */
export type ForcedVerdict = { readonly type: 'mesh' } | { readonly type: 'leaf' | 'probe'; readonly peer: string }

const KEY = 'test.verdict'
const PROBE_BYTES = 64 * 1024

if (isMainThread) setEnvironmentData(KEY, `${process.argv[process.argv.indexOf('--data') + 1]}/verdict.json`)
else void obey(getEnvironmentData(KEY) as string)

async function obey(file: string): Promise<void> {
  const { overruleJudges } = await import('#src/core/swarm/judging/testing/overruled-judge.js')
  let toProbe: string | undefined
  overruleJudges({
    announced(node) {
      if (!existsSync(file)) return undefined
      const forced = JSON.parse(readFileSync(file, 'utf8')) as ForcedVerdict
      if (forced.type !== 'mesh' && forced.peer !== node.id) return undefined
      rmSync(file)
      if (forced.type !== 'probe') return forced.type === 'mesh' ? { type: 'mesh' } : { type: 'leaf', node, fault: 'slow' }
      toProbe = node.id
      return undefined
    },
    nextProbe() {
      const to = toProbe
      toProbe = undefined
      return to === undefined ? undefined : { to, bytes: PROBE_BYTES }
    },
    probed(id, canTakeMore) {
      if (canTakeMore) return { type: 'mesh' }
      // On a starved machine the call may have timed out.
      setTimeout(() => (toProbe = id), 1000).unref()
      return undefined
    },
  })
}

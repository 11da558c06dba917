/** The rows of the features that save bytes, which matter only where links are slower than the processor. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { serveByRsync } from '../deliver/rsync-daemon.mjs'
import { executable } from '../subject.mjs'
import { besideRsync } from './delivery-rows.mjs'
import { MEMBERS } from './fleet.mjs'
import { edit, near, RUNS, writeNoise } from './inputs.mjs'
import { countOf, sizeOf } from './results.mjs'

export const SLOW_LINK_ROWS = {
  update: { needs: ['rsync'], measure: update },
  multicast: { needs: ['uftp', 'uftpd'], measure: multicast, hasOwnHosts: true },
}

const MBIT = 100
const LOSS_PERCENT = 1
const BYTES_PER_EDIT = 70e3

async function update({ fleet, random, compare }) {
  const url = await serveByRsync(fleet.directory, fleet.processes)
  for (const k of MEMBERS) fleet.hosts.lan.rate(k, `${MBIT}mbit`)
  for (const [kind, bytes] of Object.entries({ small: near(random, 1e6), large: near(random, 20e6) })) {
    const source = writeNoise(random, join(fleet.sources, kind), bytes)
    const [ours, theirs] = besideRsync(fleet, { source, bytes }, kind, url, '-a')
    await ours()
    for (const k of MEMBERS) await fleet.run(k, `cp ${source} .`)
    const edits = Math.ceil(bytes / BYTES_PER_EDIT)
    const line = {
      feature: 'update by delta',
      by: 'command',
      input: `${sizeOf(bytes)}, ${countOf(edits, 'edit')}, ${MBIT} Mbit/s`,
      peer: 'rsync',
    }
    for (let run = 0; run < RUNS[kind]; run++) {
      edit(random, source, edits)
      await compare(line, ours, theirs)
    }
  }
}

/** bench/multicast makes the hosts and the file for each run, and compares the copies. One run of uftp serves both interfaces. */
async function multicast({ random, compare }) {
  for (const bytes of [near(random, 5e6), near(random, 40e6)]) {
    const measure = async (tool, ...flags) => {
      const work = ['--size', `${bytes / 1000}K`, '--rate', `${MBIT}mbit`, '--buffer-ms', '20', '--loss', String(LOSS_PERCENT)]
      const subject = executable === undefined ? [] : ['--executable', executable]
      const argv = [join(import.meta.dirname, '../multicast/run.mjs'), tool, ...work, ...subject, ...flags]
      const run = JSON.parse((await promisify(execFile)(process.execPath, argv)).stdout)
      if (run.failures > 0) throw new Error(`${tool}: ${run.errors.join(', ')}`)
      if (run.left_to_swarm > 0) throw new Error('a receiver got nothing by multicast')
      return run.makespan
    }
    const uftp = await measure('uftp')
    const line = { feature: 'multicast', input: `${sizeOf(bytes)}, ${MBIT} Mbit/s, ${LOSS_PERCENT} % loss`, peer: 'uftp' }
    await compare(
      { ...line, by: 'API' },
      () => measure('polycast', '--set', 'multicast-use=always'),
      () => uftp,
    )
    await compare(
      { ...line, by: 'multicast library' },
      () => measure('library'),
      () => uftp,
    )
  }
}

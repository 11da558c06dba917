/** The deliveries over a slow link show which machine has it. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import type { FullReport } from '#src/agent/operations/doctor/report.js'
import { Cluster, type Agent } from '../testing/cluster.ts'
import { agentsOn } from './testing/host-agents.ts'
import { Lan } from './testing/lan.ts'

const MBIT = 1e6 / 8

test('the doctor names the machine that deliveries wait for', async (t) => {
  const lan = Lan.up({ prefix: 'linkrate', hosts: 4, rate: '100mbit' })
  t.after(() => lan.down())
  lan.rate(2, '4mbit')
  const cluster = await Cluster.open(t)
  const agents = await agentsOn(cluster, lan, [0, 1, 2, 3])
  const h0 = agents[0] as Agent
  const file = await cluster.file('release', randomBytes(4 * 2 ** 20))
  const sent = await h0.cli('send', file, '--to', 'all', '--no-here', '--dest', 'release')
  assert.equal(sent.code, 0, sent.stderr)
  for (const target of [[], ['h2']]) {
    const { code, stdout } = await h0.cli('doctor', ...target, '--json')
    const { examined, links } = JSON.parse(stdout) as FullReport
    const slow = examined.filter(({ findings }) => findings.some((finding) => finding.code === 'link-slow'))
    // A slow link is only a warning. A process that a busy machine has held up is a problem.
    const wasHeldUp = examined.some(({ findings }) => findings.some((finding) => finding.code.endsWith('-held-up')))
    assert.deepEqual([code, ...slow.map(({ name }) => name)], [wasHeldUp ? 3 : 0, 'h2'], stdout)
    const [slowest] = links
    assert.ok(slowest !== undefined && [slowest.from, slowest.to].includes('h2') && slowest.bytesPerSec < 8 * MBIT, stdout)
  }
})

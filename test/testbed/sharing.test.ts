/** A delivery of low priority beside a download between two of its machines, with the kernel's real counters and marks. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { test } from 'node:test'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { Cluster, MIB, sampleBytes, until, type Agent } from '../testing/cluster.ts'
import { agentsOn } from './testing/host-agents.ts'
import { Lan } from './testing/lan.ts'

const SERVER = "net.createServer((socket) => fs.createReadStream('/dev/zero').pipe(socket).on('error', () => {})).listen(8000)"
const CLIENT = "(function dial() { net.connect(8000, process.argv[1]).resume().on('error', () => setTimeout(dial, 100)) })()"

test('during a download, a low-priority delivery marks its packets, reports that it yields, and finishes', async (t) => {
  const lan = Lan.up({ prefix: 'sharing', hosts: 2, rate: '10mbit' })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const [h0] = (await agentsOn(cluster, lan, [0, 1])) as [Agent, Agent]
  const programs = [SERVER, CLIENT].map((code, host) => {
    const [command, ...args] = [...lan.launcher(host), process.execPath, '-e', code, lan.address(0)]
    return spawn(command, args, { stdio: 'ignore' })
  })
  lan.onHost(
    1,
    'nft',
    'add table ip marks; add chain ip marks in { type filter hook input priority 0; }; add rule ip marks in ip protocol tcp ip dscp 1 counter',
  )
  const file = await cluster.file('release', sampleBytes('sharing', 32 * MIB))
  const sent = h0.cli('send', file, '--to', 'name=h1', '--dest', 'release', '--id', 'low', '--priority', 'low')
  await until('the delivery yields to measured traffic', async () => {
    const { stdout } = await h0.cli('deliveries', 'show', 'low', '--json')
    const yielding = stdout === '' ? undefined : (JSON.parse(stdout) as DeliveryInfo).yielding
    return yielding?.some(({ to, bytesPerSec }) => to === 'traffic' && bytesPerSec > 0) === true
  })
  assert.match(lan.onHost(1, 'nft', 'list table ip marks'), /counter packets [1-9]/)
  for (const program of programs) program.kill()
  for (const host of [0, 1]) lan.rate(host, '1gbit')
  const { code, stderr } = await sent
  assert.equal(code, 0, stderr)
})

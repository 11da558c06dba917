/** Watches a whole delivery on the network, from its agents' first packet on. A secured cluster shows neither names nor contents. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { systemCalls } from '#src/system/sockets/system-calls.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, MAIN, sha256, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { HOST_FLAGS } from './testing/host-agents.ts'
import { HostProgram } from './testing/host-program.ts'
import { Lan } from './testing/lan.ts'
import type { WatchAnswer, WatchOrder } from './testing/packet-watch.ts'

const NAMES = ['quiet-otter', 'lonely-badger', 'sleepy-heron']
const TAG = 'striped-hyena'
const FILE = 'secret-recipe.txt'
const CONTENT = 'two spoons of what nobody may know; '
const skip = systemCalls() === undefined ? 'NOT TESTED: packets are watched by system calls, for which koffi is missing' : false
const TEXTS = [...NAMES, TAG, FILE, CONTENT]

/** Delivers a file to two hosts, and watches the first two, through which everything goes. Returns the bytes and the texts seen. */
async function watched(t: TestContext, prefix: string, isSecured: boolean): Promise<{ bytes: number; seen: Set<string> }> {
  const lan = Lan.up({ prefix, hosts: NAMES.length })
  t.after(() => lan.down())
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  const watches = [0, 1].map((host) => new HostProgram<WatchOrder, WatchAnswer>(lan, host, 'packet-watch'))
  await Promise.all(watches.map((watch) => watch.do({ texts: [] })))
  const agents: Agent[] = []
  for (const [host, name] of NAMES.entries()) {
    const own = isSecured ? { dataDirectory: await secured.directory(name, host === 0 ? 'seed' : 'node') } : {}
    const flags = ['--tag', `kind=${TAG}`, ...(isSecured ? [] : HOST_FLAGS)]
    // Those of a secured cluster find each other by themselves, too.
    agents.push(await cluster.start(name, { ...own, flags, address: lan.address(host), launcher: lan.launcher(host) }))
  }
  await cluster.joined(...agents)
  const bytes = Buffer.alloc(3_000_000, CONTENT)
  for (let at = 0; at < bytes.length; at += 1000) bytes.write(String(at), at)
  // Compression would hide the text too.
  const sent = await agents[0]!.cli('send', await cluster.file(FILE, bytes), '--to', 'all', '--no-here', '--dest', FILE, '--no-compress')
  assert.equal(sent.code, 0, sent.stderr)
  for (const agent of agents.slice(1)) assert.equal(await hashOf(agent.received(FILE)), sha256(bytes))
  await until('the last packets are out', async () => (await watches[0]!.do({ texts: [] })).bytes > bytes.length)
  const answers = await Promise.all(watches.map((watch) => watch.do({ texts: TEXTS })))
  return { bytes: answers.reduce((sum, answer) => sum + answer.bytes, 0), seen: new Set(answers.flatMap(({ seen }) => seen)) }
}

test('a secured cluster shows neither names nor contents', { skip }, async (t) => {
  const { seen } = await watched(t, 'sealed', true)
  assert.deepEqual([...seen], [])
})

test(variation('the same eyes see all of them in a cluster without encryption'), { skip }, async (t) => {
  const { seen } = await watched(t, 'open', false)
  assert.deepEqual([...seen].toSorted(), TEXTS.toSorted())
})

test(variation('init prints a line with the address at which other machines reach this one'), async (t) => {
  const lan = Lan.up({ prefix: 'init', hosts: 2 })
  t.after(() => lan.down())
  const { directory } = await Cluster.open(t)
  const printed = lan.onHost(0, process.execPath, MAIN, 'init', '--data', path.join(directory, 'data'))
  assert.ok(printed.includes(`polycast join ${lan.address(0)}:7947 `), printed)
})

/** `npm run demo`, with small sources. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { MIB, sampleBytes, watchCli } from '../testing/cluster.ts'
import { outputOf } from '../testing/shell.ts'

const DEMO = path.join(import.meta.dirname, '../../tools/demo.js')
const canShape = spawnSync('unshare', ['--net', 'tc', 'qdisc']).status === 0
const NEEDS = { skip: !canShape && 'NOT TESTED: it needs root, network namespaces and tc' }

/** Runs the demo on `app` or `app/data`, checks that it leaves no file behind, and returns its output. */
async function demo(t: TestContext, source: string, variables: NodeJS.ProcessEnv = {}): Promise<string> {
  const folder = mkdtempSync(path.join(tmpdir(), 'polycast-demo-test-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  mkdirSync(path.join(folder, 'app'))
  writeFileSync(path.join(folder, 'app/data'), sampleBytes('demo', 2 * MIB))
  const env = { ...process.env, TMPDIR: folder, INIT_CWD: folder, ...variables }
  const output = await outputOf(watchCli(spawn(process.execPath, [DEMO, source], { env, stdio: ['ignore', 'pipe', 'pipe'] })))
  assert.equal(output.match(/^node\d +done/gm)?.length, 8, output)
  assert.match(output, /\nPolycast +\d.*\none copy to each +\d.* 16\.0 MiB +8\.0\d\n$/)
  assert.doesNotMatch(readdirSync(folder).join(), /polycast-demo-/)
  return output
}

test('where the kernel can limit links, the demo sends a file over them in both ways, and compares all copies', NEEDS, async (t) => {
  const output = await demo(t, 'app/data')
  assert.match(output, /the kernel limits each node's uplink to 500 Mbit\/s/)
  assert.match(output, /^compared +16 files/m)
})

test(variation('without unshare, the demo says why the senders limit themselves, and sends a directory in both ways'), async (t) => {
  assert.match(await demo(t, 'app', { PATH: '/nonexistent' }), /each sender limits itself to 500 Mbit\/s.*(?:unshare|Linux)/)
})

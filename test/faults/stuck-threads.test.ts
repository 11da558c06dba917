/** Agents whose threads stop answering. The watch takes its real time here, so the cases run side by side. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { readdir, rename, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test } from 'node:test'
import { programWith } from '../testing/bundle.ts'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { publish } from '../testing/topic-lines.ts'

const WITH_SWITCH = await programWith('test/faults/testing/hang-switch.js')

/** Resolves once a thread of this kind runs the code. */
async function hang({ dataDirectory }: Agent, worker: 'data' | 'lane', code: string): Promise<void> {
  const file = path.join(dataDirectory, `${worker}.hang`)
  await writeFile(`${file}.new`, code)
  await rename(`${file}.new`, file)
  await until('the thread hangs', () => !existsSync(file))
}

async function readiness(agent: Agent): Promise<string> {
  const response = await fetch(`http://${agent.http}/readyz`)
  return `${response.status} ${await response.text()}`
}

await test('threads that stop answering', { concurrency: true }, async (t) => {
  const loops = t.test('a thread in a loop is logged, counted and replaced, and its delivery and its topic go on', async (t) => {
    const cluster = await Cluster.open(t, WITH_SWITCH)
    const [sender, member] = await cluster.slowPair('200KiB')
    await publish(member, 'news', 'before')
    const bytes = sampleBytes('loop', 20 * MIB)
    const { id } = await sender.begin(await cluster.file('app', bytes), { selector: 'all', dest: 'app' })
    await until('some of it has arrived', async () => (await sender.haveBytes(id, 'n1')) > 0)
    const following = sender.startCli('deliveries', 'follow', id)
    await hang(member, 'data', '(function spin() { for (;;); })()')
    await sender.api('PUT', '/v1/rates', { upload: '0' })
    assert.equal((await sender.ended(id)).state, 'done')
    assert.match(following.complained(), /No progress\. n1: not answering\./)
    assert.equal((await following.result).code, 0)
    assert.equal(await hashOf(member.received('app')), sha256(bytes))
    assert.deepEqual(await readdir(member.received('')), ['app'])
    assert.match(JSON.stringify(member.logged('thread-restarted')), /"stack":\["spin /)
    assert.equal(await member.metric('polycast_thread_restarts_total{thread="data"}'), 1)
    await publish(member, 'news', 'after')
  })

  const blocks = (['data', 'lane'] as const).map((worker) =>
    t.test(`while a ${worker} thread is blocked in a system call, the agent is not ready and the doctor says why`, async (t) => {
      const cluster = await Cluster.open(t, WITH_SWITCH)
      const agent = await cluster.start('n1', { flags: ['--swarm-stall-timeout', '10m'] })
      const pipe = path.join(agent.dataDirectory, 'pipe')
      execFileSync('mkfifo', [pipe])
      // A lane lists the directory, and stays for some seconds.
      const source = path.dirname(await cluster.file('site/index.html', new Uint8Array(1)))
      const hanging = hang(agent, worker, `process.getBuiltinModule('node:fs').readFileSync(${JSON.stringify(pipe)})`)
      const sending = agent.cli('send', source, '--to', 'all', '--here')
      await hanging
      await until('it is logged', () => agent.logged('thread-blocked').length > 0)
      assert.match(await readiness(agent), /^503 .*thread-stuck: .* in one system call for \d+ s/)
      assert.match((await agent.cli('doctor')).stdout, /in one system call/)
      assert.equal(await agent.metric('polycast_threads_blocked'), 1)
      await writeFile(pipe, '')
      await until('it is ready again', async () => (await readiness(agent)).startsWith('200'))
      assert.equal((await sending).code, 0)
    }),
  )
  await Promise.all([loops, ...blocks])
})

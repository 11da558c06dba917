/** Workers of `sub --as --exec` under signals to their process group, as a terminal sends them. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { Cluster, MAIN, until, watchCli, type RunningCli } from '../testing/cluster.ts'
import { shell } from '../testing/shell.ts'
import { publish } from '../testing/topic-lines.ts'

test('a worker and the signals to its process group', async (all) => {
  const cluster = await Cluster.open(all)
  const agent = await cluster.start('a')
  await publish(agent, 'jobs?lines=true', '1\n2')

  /** Starts a worker whose job has a child that waits for `release`. Both hold the output, so the result waits for their end. */
  async function atWork(t: TestContext, name: string): Promise<RunningCli & { release: () => Promise<void> }> {
    const file = path.join(cluster.directory, `release-${name}`)
    const job = `(echo begun; until [ -e ${file} ] || [ ! -d ${cluster.directory} ]; do sleep 0.05; done; echo done) & wait`
    const args = [MAIN, 'sub', 'jobs', '--api', agent.http, '--as', name, '--from', '0', '--exec', job]
    const child = spawn(process.execPath, args, { detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
    const worker = { ...watchCli(child), kill: (signal: NodeJS.Signals) => void process.kill(-child.pid!, signal) }
    const release = (): Promise<void> => writeFile(file, '')
    t.after(() => release().then(() => child.kill('SIGKILL')))
    await until('the job has begun', () => worker.printed() !== '')
    return { ...worker, release }
  }

  async function interrupt(worker: RunningCli, signal: NodeJS.Signals): Promise<void> {
    worker.kill(signal)
    await until('the worker waits for its job', () => worker.complained().includes('a second signal kills it'))
  }

  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    await all.test(`after one ${signal} the job ends, and does not come again`, async (t) => {
      const worker = await atWork(t, signal)
      await interrupt(worker, signal)
      await worker.release()
      const { code, stdout } = await worker.result
      assert.deepEqual([code, stdout], [130, 'begun\ndone\n'])
      assert.equal(await shell(t, agent, `polycast sub jobs --as ${signal} --count 1`), '2\n')
    })

  for (const signal of ['SIGINT', 'SIGHUP', 'SIGKILL'] as const)
    await all.test(`a worker that ${signal} ends at once takes its job and the job's child with it`, async (t) => {
      const worker = await atWork(t, `ended-${signal}`)
      if (signal === 'SIGINT') await interrupt(worker, signal)
      let stdout: string | undefined
      void worker.result.then((result) => (stdout = result.stdout))
      worker.kill(signal)
      await until('no process holds the output', () => stdout !== undefined)
      assert.equal(stdout, 'begun\n')
      assert.equal(await shell(t, agent, `polycast sub jobs --as ended-${signal} --count 1`), '1\n')
    })

  await all.test('a process that a finished job has left behind outlives the worker', async (t) => {
    const file = path.join(cluster.directory, 'worker-gone')
    const job = `(until [ -e ${file} ]; do sleep 0.05; done; echo alive) &`
    assert.equal(await shell(t, agent, `polycast sub jobs --as left --from 0 --count 1 --exec '${job}'; touch ${file}`), 'alive\n')
  })
})

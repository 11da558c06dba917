/** Members that share a destination, and an undo to a release that has lost files. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Cluster, until } from '../testing/cluster.ts'

test('two members share a network disk, and a third has its own disk', async (t) => {
  const cluster = await Cluster.open(t)
  const [shared, own] = [join(cluster.directory, 'nfs'), join(cluster.directory, 'own')]
  const hook = `restart=echo $POLYCAST_ACTION >>${cluster.directory}/hooks; while [ -e ${cluster.directory}/hold ]; do sleep 0.1; done`
  const agents = await cluster.startAll(['sender', 'a', 'b', 'c'], (name) => ({
    flags: ['--dest-root', name === 'c' ? own : shared, '--hook', hook],
  }))
  const sender = agents[0]!
  async function send(version: string, ...flags: string[]): Promise<string> {
    for (const name of ['version', 'lib/1', 'lib/2']) await cluster.file(`${version}/${name}`, Buffer.from(`${version} ${name}`))
    const { code, stdout, stderr } = await sender.cli('send', join(cluster.directory, version), '--to', 'all', '--no-here', ...flags)
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }
  const running = (root: string): string => fs.readFileSync(join(root, 'app/current/lib/1'), 'utf8')

  await t.test("only one of the two members writes a directory, and the other's receipt says so", async () => {
    assert.equal((await send('plain')).match(/written by [ab]$|found in place$/gm)?.length, 1)
  })

  await t.test('send says when files become readable by more users', async () => {
    fs.chmodSync(join(cluster.directory, 'plain/version'), 0o600)
    await send('plain')
    fs.chmodSync(join(cluster.directory, 'plain/version'), 0o644)
    assert.match(await send('plain'), /opened +version\n[^]*files have become readable by more users on .*c/)
  })

  await t.test('every member runs the hook of a release, but only one switches the shared destination', async () => {
    for (const version of ['v1', 'v2'])
      assert.equal((await send(version, '--dest', 'app', '--release', '--then', 'restart')).match(/switched by [ab]/g)?.length, 1)
    assert.equal(fs.readFileSync(join(cluster.directory, 'hooks'), 'utf8'), 'deliver\n'.repeat(6))
  })

  await t.test('an undo brings missing files from the cluster, and keeps a changed one', async () => {
    const folders = fs.readdirSync(join(own, 'app/releases')).map((name) => join(own, 'app/releases', name))
    const first = folders.find((folder) => folder !== fs.realpathSync(join(own, 'app/current')))!
    fs.rmSync(join(first, 'lib'), { recursive: true })
    fs.writeFileSync(join(first, 'version'), 'edited')
    const { code, stdout, stderr } = await sender.cli('undo', 'app')
    assert.equal(code, 0, stdout + stderr)
    assert.deepEqual([running(shared), running(own), fs.readFileSync(join(first, 'version'), 'utf8')], ['v1 lib/1', 'v1 lib/1', 'edited'])
  })

  await t.test('a member that waits for the lock names its holder, and finishes the switch if the holder dies', async () => {
    fs.writeFileSync(join(cluster.directory, 'hold'), '')
    await cluster.file('v3/lib/1', Buffer.from('v3'))
    const order = ['--to', 'name=a,name=b', '--dest', 'app', '--release', '--then', 'restart', '--id', 'v3']
    const sending = sender.startCli('send', join(cluster.directory, 'v3'), ...order)
    let holder: string | undefined
    await until('the wait is named', async () => {
      const { notice = '' } = await sender.delivery('v3').catch(() => ({ notice: '' }))
      return (holder = /waiting for ([ab]), which shares the destination/.exec(notice)?.[1]) !== undefined
    })
    await agents.find(({ name }) => name === holder)!.end('SIGKILL')
    fs.rmSync(join(cluster.directory, 'hold'))
    await until('the other one is done', async () =>
      (await sender.delivery('v3')).members.some(({ receipt }) => receipt?.status === 'done'),
    )
    assert.equal(running(shared), 'v3')
    await sender.cli('deliveries', 'cancel', 'v3')
    await sending.result
  })
})

/** An agent as a service: SIGHUP, log rotation and the service manager. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, renameSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import type * as Koffi from 'koffi'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'

/** Makes an agent reload its configuration, and waits until it logs the outcome. */
async function reload(agent: Agent, outcome: string): Promise<Record<string, unknown>> {
  const before = agent.logged(outcome).length
  agent.signal('SIGHUP')
  await until(`${agent.name} says: ${outcome}`, () => agent.logged(outcome).length > before)
  return agent.logged(outcome).at(-1)!
}

test('SIGHUP has an agent take what can be changed while it runs, name the rest, and leave all as it is where the file is faulty', async (t) => {
  const cluster = await Cluster.open(t)
  const heard = path.join(cluster.directory, 'heard')
  const write = (lines: readonly string[]): Promise<string> => cluster.file('n2.yaml', Buffer.from(`${lines.join('\n')}\n`))
  const config = await write(['tags: { role: web }', 'quota: 1GiB', 'partial-keep: 1d'])
  const n1 = await cluster.start('n1')
  const n2 = await cluster.start('n2', { flags: ['--config', config] })
  assert.equal((await n2.cli('tags', '--set', 'canary=yes')).code, 0)
  const tags = async (): Promise<unknown> => (await n2.members()).find(({ name }) => name === 'n2')?.tags

  const root = path.join(cluster.directory, 'new/root')
  const handlers = [`event-handlers: ["user:deploy=cat >> ${heard}"]`]
  await write([
    'tags: { role: db }',
    'quota: 2GiB',
    'partial-keep: 2d',
    `join: ["${n1.gossip}"]`,
    'log-level: debug',
    `dest-roots: ["${root}"]`,
    ...handlers,
  ])
  const restart = await reload(n2, 'only after a restart')
  assert.deepEqual(restart['options'], ['partial-keep'])
  assert.equal(await n2.metric('polycast_store_quota_bytes'), 2 * 2 ** 30)
  assert.deepEqual(n2.logged('was reloaded')[0]?.['changed'], ['join', 'tags', 'log-level', 'event-handlers', 'quota', 'dest-roots'])
  assert.deepEqual(await tags(), { canary: 'yes', role: 'db' })
  await cluster.joined(n1, n2)
  assert.equal((await n1.cli('event', 'deploy', 'v2')).code, 0)
  await until('the new handler is called', () => existsSync(heard) && readFileSync(heard, 'utf8') === 'v2\n')
  assert.ok(n2.log.some(({ level }) => level === 'debug'))
  const file = await cluster.file('file', Buffer.from('for the new root'))
  assert.equal((await n1.send(file, { selector: 'role=db', dest: 'file' })).state, 'done')
  assert.equal(readFileSync(path.join(root, 'file'), 'utf8'), 'for the new root')

  const upload = async (): Promise<unknown> => (JSON.parse((await n2.cli('rate', '--json')).stdout) as { upload: unknown }).upload
  assert.equal((await n2.cli('rate', '--upload', '5MB')).code, 0)
  await reload(n2, 'was reloaded')
  assert.equal(await upload(), 5e6, 'what a command has set stays')
  await write(['tags: { role: db }', 'upload-rate: 7MB'])
  await reload(n2, 'was reloaded')
  assert.equal(await upload(), 7e6, 'and gives way to a change of the file')

  await write(['tags: { role: cache }', 'qouta: 2GiB'])
  const faulty = await reload(n2, 'is invalid')
  assert.match(String(faulty['reason']), /n2\.yaml:2.*qouta|qouta.*n2\.yaml:2/)
  assert.deepEqual(await tags(), { canary: 'yes', role: 'db' })
})

test(
  variation('a log that was renamed goes on under its name after each signal that asks for that, and none opens a debugger'),
  async (t) => {
    const cluster = await Cluster.open(t)
    const log = path.join(cluster.directory, 'agent.log')
    const agent = await cluster.start('n1', { launcher: ['sh', '-c', 'exec "$@" 2>>"$0"', log] })
    await until('it logs that it is ready', () => readFileSync(log, 'utf8').includes('"ready"'))
    for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const) {
      const rotated = `${log}.${signal}`
      renameSync(log, rotated)
      const { size } = statSync(rotated)
      agent.signal(signal)
      await until('it writes where its log is to be', () => existsSync(log) && readFileSync(log, 'utf8').includes('was reloaded'))
      assert.equal(statSync(rotated).size, size)
      assert.equal(statSync(`/proc/${agent.pid}/fd/2`).ino, statSync(log).ino)
    }
    await agent.end('SIGTERM')
    assert.match(readFileSync(log, 'utf8'), /"stopping"/)
    assert.doesNotMatch(readFileSync(`${log}.SIGUSR1`, 'utf8'), /[Dd]ebugger/)
  },
)

test(variation('a log on a full disk ends no agent'), async (t) => {
  const cluster = await Cluster.open(t)
  const agent = await cluster.start('n1', { launcher: ['sh', '-c', 'exec "$@" 2>/dev/full', 'sh'] })
  agent.signal('SIGHUP')
  assert.equal((await agent.cli('tags', '--set', 'role=web')).stdout, 'role=web\n')
  await agent.end('SIGTERM')
})

/** A datagram socket like systemd's. The returned function gives the messages received. */
function notifySocket(t: { after: (end: () => void) => void }, file: string): () => string[] {
  const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi
  const system = koffi.load(null)
  const open = system.func('socket', 'int', ['int', 'int', 'int'])
  const bind = system.func('bind', 'int', ['int', 'void *', 'uint'])
  const receive = system.func('recv', 'int64_t', ['int', 'void *', 'size_t', 'int'])
  const close = system.func('close', 'int', ['int'])
  const [unix, datagrams, dontWait] = [1, 2, 0x40]
  const descriptor = open(unix, datagrams, 0) as number
  t.after(() => void close(descriptor))
  const address = Buffer.concat([Buffer.from(Uint16Array.of(unix).buffer), Buffer.from(`${file}\0`)])
  assert.equal(bind(descriptor, address, address.length), 0)
  const messages: string[] = []
  return () => {
    const bytes = Buffer.alloc(4096)
    for (let length = 1; length > 0;) {
      length = Number(receive(descriptor, bytes, bytes.length, dontWait))
      if (length > 0) messages.push(bytes.toString('utf8', 0, length))
    }
    return messages
  }
}

test(variation('the service manager is told when the agent is ready, reloads, lives and stops, and its commands are not'), async (t) => {
  const cluster = await Cluster.open(t)
  const socket = path.join(cluster.directory, 'notify')
  const told = notifySocket(t, socket)
  const seen = path.join(cluster.directory, 'environment')
  const agent = await cluster.start('n1', {
    launcher: ['env', `NOTIFY_SOCKET=${socket}`, 'WATCHDOG_USEC=200000'],
    flags: ['--event-handler', `user=env > ${seen}; echo done >> ${seen}`],
  })
  await until('it is ready', () => told().includes('READY=1'))
  await until('it goes on living', () => told().filter((one) => one === 'WATCHDOG=1').length > 2)
  agent.signal('SIGHUP')
  await until('it has reloaded', () => told().filter((one) => one === 'READY=1').length === 2)
  assert.deepEqual(
    told()
      .filter((one) => one !== 'WATCHDOG=1')
      .map((one) => one.replace(/\d{3,}/, 'N')),
    ['READY=1', 'RELOADING=1\nMONOTONIC_USEC=N', 'READY=1'],
  )
  // More messages than the socket holds: an agent goes on though its service manager does not read.
  await new Promise((resolve) => setTimeout(resolve, 2000))
  assert.equal((await agent.cli('event', 'any')).code, 0)
  await until('a handler ran', () => told().length > 0 && existsSync(seen) && readFileSync(seen, 'utf8').endsWith('done\n'))
  assert.doesNotMatch(readFileSync(seen, 'utf8'), /NOTIFY_SOCKET|WATCHDOG/)
  await Promise.all([agent.end('SIGTERM'), until('it says that it stops', () => told().includes('STOPPING=1'))])
})

test('after SIGTERM sender and receiver wait for their transfer, and one that takes too long goes on at the next start', async (t) => {
  const cluster = await Cluster.open(t)
  const socket = path.join(cluster.directory, 'notify')
  const told = notifySocket(t, socket)
  const sender = await cluster.start('s', { flags: ['--upload-rate', '16KiB', '--drain-timeout', '10m'] })
  const patient = await cluster.start('n1', {
    join: [sender],
    flags: ['--drain-timeout', '10m'],
    launcher: ['env', `NOTIFY_SOCKET=${socket}`],
  })
  const hasty = await cluster.start('n2', { join: [sender], flags: ['--drain-timeout', '200ms'] })
  await cluster.joined(sender, patient, hasty)
  const bytes = sampleBytes('drain', 8 * MIB)
  const { id } = await sender.begin(await cluster.file('big', bytes), { selector: 'name=n1,name=n2', dest: 'big', timeoutMs: 600_000 })
  for (const name of ['n1', 'n2']) await until(`${name} receives`, async () => (await sender.haveBytes(id, name)) > 0)

  await hasty.end('SIGTERM')
  assert.equal(hasty.logged('longer than drain-timeout').length, 1)
  await hasty.start()
  const ends = [sender.end('SIGTERM'), patient.end('SIGTERM')]
  for (const agent of [sender, patient]) await until(`${agent.name} waits`, () => agent.logged('waiting for transfers').length > 0)
  await until('systemd is asked for the time', () => told().includes('EXTEND_TIMEOUT_USEC=635000000'))
  assert.equal((await sender.cli('rate', '--upload', '0')).code, 0)
  await Promise.all(ends)
  for (const agent of [patient, hasty]) assert.equal(await hashOf(agent.received('big')), sha256(bytes))
})

/** Backups of running agents: the directory is lost and restored, and the node goes on in a cluster that has moved on meanwhile. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import type { BackupSummary } from '#src/agent/operations/backup/make-backup.js'
import { restoreBackup } from '#src/agent/operations/backup/restore-backup.js'
import { parseAddress } from '#src/system/network/addresses.js'
import { requestState } from '#src/agent/credentials/certificates/join-client.js'
import { readMaterial } from '#src/agent/credentials/certificates/read-material.js'
import { Cluster, hashOf, MAIN, MIB, nextAddress, receiptOf, runCli, sampleBytes, sha256, until, watchCli } from '../testing/cluster.ts'
import type { Agent, CliResult } from '../testing/cluster.ts'
import { NO_DISK, smallDisk } from './testing/small-disk.ts'
import { messagesIn, publish, subscribe } from '../testing/topic-lines.ts'
import type { NewToken } from '#src/agent/security/trust/trust-api.js'

async function succeeded(command: Promise<CliResult>): Promise<string> {
  const { code, stdout, stderr } = await command
  assert.equal(code, 0, stderr)
  return stdout
}

/** A restore without a process of its own, which is quicker. */
function restoreHere(file: string, directory: string, member?: Agent): Promise<unknown> {
  const ask = member === undefined ? [] : [parseAddress(member.swarm, 0)!]
  return restoreBackup({ directory, source: { file, bytes: Readable.from([readFileSync(file)]) }, ask, isAlone: false })
}

/** The directory itself stays, as a mount point would, and so keeps its inode. */
async function loseDisk(agent: Agent): Promise<void> {
  await agent.end('SIGKILL')
  for (const name of readdirSync(agent.dataDirectory)) rmSync(path.join(agent.dataDirectory, name), { recursive: true })
}

test('a node comes back from its backup', async (t) => {
  const cluster = await Cluster.open(t)
  const [s, n1] = (await cluster.startAll(['s', 'n1'])) as [Agent, Agent]
  const bytes = sampleBytes('named', 2 * MIB)
  const source = await cluster.file('named', bytes)
  const first = await s.send(source, { selector: 'name=n1', dest: 'named' })
  await s.api('PUT', '/v1/names/app:1', { content: first.contentId })
  const pinned = await s.send(await cluster.file('pinned', sampleBytes('pinned', 50_000)), { selector: 'name=n1', dest: 'pinned' })
  await s.api('PUT', `/v1/contents/${pinned.contentId}/pin`)
  const cached = await cluster.file('cached', sampleBytes('cached', 50_000))
  await s.send(cached, { selector: 'name=n1', dest: 'cached' })
  await succeeded(s.cli('tags', '--set', 'canary=yes'))
  const waiting = { selector: 'name=late', timeoutMs: 3_600_000, allow: ['selector-unmatched'] } as const
  const cancelled = await s.begin(cached, { ...waiting, dest: 'cancelled' })
  const wanted = await s.begin(first.contentId!, { ...waiting, dest: 'wanted' })
  const before = await publish(s, 'news', 'before')
  await until('the manifest of the topic is on the disk', async () => {
    const { path: data = '' } = (await s.contents()).find(({ name }) => name.includes('news')) ?? {}
    return statSync(data).size > 0
  })
  const file = path.join(cluster.directory, 's.tar.gz')
  const said = await succeeded(runCli('backup', file, '--data', s.dataDirectory))

  await t.test('the backup is private, real tar opens it, and it replaces no file', async () => {
    assert.match(said, /is a backup of s in .*\n.* 3 contents .*\nLeft out: 1 content [^]*not encrypted.*mode 0600/)
    assert.equal(statSync(file).mode & 0o777, 0o600)
    assert.match(execFileSync('tar', ['-tzf', file]).toString(), /^backup\.json\n[^]*^catalog\n[^]*^journal\n/m)
    assert.match((await runCli('backup', file, '--data', s.dataDirectory)).stderr, /already exists/)
    assert.match(await succeeded(runCli('restore', file, '--check')), /is whole: the backup of s from/)
  })

  await t.test('while the node lives, its directory is refused, and so is a twin', async () => {
    assert.match((await runCli('restore', file, '--data', s.dataDirectory)).stderr, /is in use by another agent/)
    const dataDirectory = path.join(cluster.directory, 'twin')
    await restoreHere(file, dataDirectory)
    const twin = await cluster.start('s', { dataDirectory, join: [n1] }).catch(() => undefined)
    await until('the twin has ended', () => twin?.isRunning !== true)
    assert.equal((await s.delivery(wanted.id)).state, 'running')
  })

  await t.test('a content whose file was changed is named, and the new bytes stay out', async () => {
    writeFileSync(n1.received('cached'), 'PRIVATE'.repeat(10_000))
    const other = path.join(cluster.directory, 'n1.tar.gz')
    const { code, stdout } = await runCli('backup', other, '--data', n1.dataDirectory, '--contents', 'all', '--json')
    assert.equal(code, 3)
    assert.deepEqual(
      (JSON.parse(stdout) as BackupSummary).incomplete.map(({ name }) => name),
      ['cached'],
    )
    assert.ok(!execFileSync('tar', ['-xzOf', other], { maxBuffer: 8 * MIB }).includes('PRIVATE'))
  })

  await t.test('a full disk leaves nothing behind', async (inner) => {
    const disk = await smallDisk(inner, MIB)
    if (disk === undefined) return inner.skip(NO_DISK)
    assert.match((await runCli('backup', path.join(disk, 'b'), '--data', s.dataDirectory)).stderr, /is full/)
    assert.match((await runCli('restore', file, '--data', path.join(disk, 'data'))).stderr, /is full.*\n.*Nothing was changed/)
    assert.deepEqual(readdirSync(disk), [])
  })

  await s.api('DELETE', `/v1/deliveries/${cancelled.id}`)
  await publish(s, 'news', 'lost')
  const copyAtN1 = (): string => readFileSync(path.join(n1.dataDirectory, 'records'), 'latin1')
  await until('n1 has a copy of the cancel', () => copyAtN1().includes('isCancelled\\":true'))
  await loseDisk(s)
  rmSync(source)

  await t.test('no agent starts on a restore that was killed, and the next restore goes through', async () => {
    const child = spawn(process.execPath, [MAIN, 'restore', '-', '--data', s.dataDirectory])
    await new Promise((resolve) => child.stdin.write(readFileSync(file).subarray(0, MIB), resolve))
    await until('it has unpacked a part', () => existsSync(path.join(s.dataDirectory, 'restoring', 'journal')))
    child.kill('SIGKILL')
    await once(child, 'close')
    await assert.rejects(s.start(), /is running, or was interrupted/)
    const again = spawn(process.execPath, [MAIN, 'restore', '-', '--data', s.dataDirectory])
    again.stdin.end(readFileSync(file))
    assert.match(await succeeded(watchCli(again as never).result), new RegExp(`Open at that time: .*${cancelled.id}`))
  })

  await s.start()
  await cluster.joined(s, n1)

  await t.test('it has its tags, history, names, pins and contents', async () => {
    assert.deepEqual((await s.members()).find(({ name }) => name === 's')?.tags, { canary: 'yes' })
    assert.equal((await s.delivery(first.id)).state, 'done')
    await until('the contents are verified', async () => (await s.contents()).filter(({ state }) => state === 'complete').length >= 2)
    assert.equal((await s.contents()).find(({ name }) => name === 'pinned')?.pinned, true)
    const output = path.join(s.dataDirectory, 'files', 'again')
    assert.equal((await s.get('name:app:1', { output })).result?.from, 'store')
    assert.equal(await hashOf(output), sha256(bytes))
  })

  await t.test('an order that was cancelled since stays cancelled, and one that still runs goes on', async () => {
    const late = await cluster.start('late', { join: [s] })
    await until('the running order is done', async () => (await s.delivery(wanted.id)).state === 'done')
    assert.equal(await hashOf(late.received('wanted')), sha256(bytes))
    for (const agent of [s, n1]) assert.equal((await agent.delivery(cancelled.id)).state, 'cancelled')
    assert.ok(!existsSync(late.received('cancelled')))
    const newer = await s.send(await cluster.file('newer', Buffer.from('newer')), { selector: 'name=n1', dest: 'named' })
    assert.equal(receiptOf(newer, 'n1').status, 'done')
  })

  await t.test('its topic keeps its history, and goes on in a new epoch', async (inner) => {
    assert.notEqual((await publish(s, 'news', 'after')).epoch, before.epoch)
    const { lines } = await subscribe(inner, n1, 'news?last=5')
    await until('both messages are there', () => messagesIn(lines).length === 2)
    assert.match(JSON.stringify(messagesIn(lines)), /before.*after/)
  })
})

test('the only seed of a secured cluster comes back, and all that was withdrawn since stays withdrawn', async (t) => {
  const cluster = await Cluster.open(t)
  const data = (name: string): string => path.join(cluster.directory, `data-${name}`)
  const address = nextAddress()
  const made = await succeeded(runCli('init', '--data', data('s'), '--name', 's', '--address', address, '--json'))
  const { token } = JSON.parse(made) as NewToken
  const s = await cluster.start('s', { address })
  const join = (name: string, using: string): Promise<CliResult> =>
    runCli('join', s.swarm, '--token', using, '--data', data(name), '--name', name)
  await Promise.all(['n1', 'stolen'].map((name) => succeeded(join(name, token))))
  const n1 = await cluster.start('n1')
  await cluster.joined(s, n1)
  const [kept, withdrawn] = (await Promise.all(
    ['kept', 'withdrawn'].map((name) => s.api<NewToken>('POST', '/v1/tokens', { role: 'read', name })),
  )) as [NewToken, NewToken]
  const file = path.join(cluster.directory, 's.tar.gz')
  assert.match(await succeeded(runCli('backup', file, '--data', data('s'))), /holds the authority's key/)
  await assert.rejects(restoreHere(file, data('twin'), s), /backup of s, which is still running/)

  await s.api('DELETE', `/v1/tokens/${withdrawn.id}`)
  await s.api('POST', '/v1/revocations', { name: 'stolen' })
  await loseDisk(s)
  await assert.rejects(restoreHere(file, data('s')), { code: 'restore-unconfirmed', advice: /--ask/ })
  assert.deepEqual(readdirSync(data('s')), [])
  assert.match(
    await succeeded(runCli('restore', file, '--data', data('s'), '--ask', n1.swarm)),
    /Asked n1\. Revoked since the backup: withdrawn, stolen\./,
  )
  await s.start()
  await cluster.joined(s, n1)

  const statusWith = async (one: NewToken): Promise<number> =>
    (await fetch(`http://${s.http}/v1/members`, { headers: { authorization: `Bearer ${one.token}` } })).status
  assert.deepEqual([await statusWith(kept), await statusWith(withdrawn)], [200, 401])
  assert.match((await join('stolen', token)).stderr, /it was removed, or no seed/)
  const askedBy = async (name: string, member: Agent): Promise<unknown> =>
    requestState(parseAddress(member.swarm, 0)!, (await readMaterial(data(name)))!)
  await assert.rejects(askedBy('stolen', s), { code: 'certificate-revoked' })
  await assert.rejects(askedBy('n1', s), { code: 'not-a-seed' })
  await succeeded(join('s2', (await s.api<NewToken>('POST', '/v1/tokens', { role: 'seed' })).token))
  const sent = await s.send(await cluster.file('app', Buffer.from('app')), { selector: 'name=n1', dest: 'app' })
  assert.equal(receiptOf(sent, 'n1').status, 'done')

  await s.api('POST', '/v1/authorities', {})
  await assert.rejects(restoreHere(file, data('old'), n1), /the authority was replaced after the backup/)
  const s2 = await cluster.start('s2')
  const keyOf = (name: string): string => readFileSync(path.join(data(name), 'trust', 'authority.key'), 'utf8')
  await until('the second seed has the new key', () => keyOf('s2') === keyOf('s'))
  // The other seed is not asked unless the operator names it.
  await assert.rejects(restoreHere(file, data('old')), { code: 'restore-unconfirmed', message: /no member was named/ })
  await restoreHere(file, data('old'), s2)
  assert.equal(keyOf('old'), keyOf('s'))
})

/** `ftp:` and `ftps:` sources with real agents: files from vsftpd, and a reading whose seed is lost. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { chmod, mkdir, readFile, utimes } from 'node:fs/promises'
import { createServer, type AddressInfo } from 'node:net'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { FtpServer } from '#src/agent/transfer/sources/ftp/testing/ftp-server.js'
import { CERTIFICATE, PRIVATE_KEY } from '#src/agent/transfer/sources/testing/certificate.js'
import { createFtpSource } from '#src/agent/transfer/sources/ftp/ftp-source.js'
import { readAll } from '#src/agent/transfer/sources/testing/source-conformance.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, MIB, sampleBytes, sha256, until, type Agent } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

const VSFTPD = ['/usr/sbin', ...(process.env['PATH'] ?? '').split(':')].map((folder) => path.join(folder, 'vsftpd')).find(existsSync)
const RECEIVED = 'polycast_source_received_bytes_total'
const TLS = ['ssl_enable=YES', 'allow_anon_ssl=YES', 'force_anon_logins_ssl=YES', 'force_anon_data_ssl=YES', 'require_ssl_reuse=YES']

/** Serves the cluster's folder `site` to anonymous users, and gives the host and port. Like inetd, it starts one vsftpd a connection. */
async function vsftpd(t: TestContext, cluster: Cluster, more: readonly string[]): Promise<string> {
  const ends: (() => Promise<unknown>)[] = []
  const listener = createServer({ pauseOnConnect: true }, (socket) => {
    const server = spawn(VSFTPD!, [file], { stdio: [socket, socket, 'ignore'] })
    const ended = once(server, 'exit')
    ends.push(() => (server.kill('SIGKILL'), ended))
    socket.destroy()
  })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  t.after(() => {
    listener.close()
    return Promise.all(ends.map((end) => end()))
  })
  const { port } = listener.address() as AddressInfo
  const settings = [
    // Its sandbox needs rights that containers lack.
    ...['listen=NO', 'run_as_launching_user=YES', 'seccomp_sandbox=NO', 'isolate=NO', 'isolate_network=NO'],
    ...['anonymous_enable=YES', 'anon_world_readable_only=YES', `anon_root=${path.join(cluster.directory, 'site')}`],
    `rsa_cert_file=${await cluster.file(`${port}.pem`, Buffer.from(CERTIFICATE + PRIVATE_KEY))}`,
    ...more,
  ]
  const file = await cluster.file(`${port}.conf`, Buffer.from(`${settings.join('\n')}\n`))
  return `127.0.0.1:${port}`
}

test('vsftpd gives files in clear text and with TLS', { skip: VSFTPD === undefined && 'NOT RUN: vsftpd is missing' }, async (t) => {
  const cluster = await Cluster.open(t)
  const bytes = sampleBytes('ftp', 3 * MIB)
  const put = async (name: string, content: Uint8Array, mode = 0o644): Promise<void> => {
    const file = await cluster.file(`site/${name}`, content)
    await Promise.all([utimes(file, 1_600_000_123, 1_600_000_123), chmod(file, mode)])
  }
  await Promise.all([put('a b/ü.bin', bytes), put('empty', Buffer.alloc(0)), put('closed', bytes, 0o600)])
  await mkdir(path.join(cluster.directory, 'site/folder'))
  const flags = ['--ca-file', await cluster.file('ca.pem', Buffer.from(CERTIFICATE))]
  const [plain, explicit, implicit, agents] = await Promise.all([
    vsftpd(t, cluster, ['cmds_denied=EPSV', 'pasv_address=127.0.0.2']),
    vsftpd(t, cluster, TLS),
    vsftpd(t, cluster, [...TLS, 'implicit_ssl=YES']),
    cluster.startAll(['seed', 'n1'], (name) => ({ flags: name === 'seed' ? [...flags, '--seed'] : [] })),
  ])
  const [seed, n1] = agents as [Agent, Agent]
  const output = path.join(cluster.directory, 'got')

  for (const [name, site] of Object.entries({ PASV: `ftp://${plain}`, 'AUTH TLS': `ftps://${explicit}`, TLS: `ftps://${implicit}` })) {
    await t.test(`with ${name}, the seed reads a file once, and a reading resumes`, async () => {
      const [url, before] = [`${site}/a%20b/ü.bin`, await seed.metric(RECEIVED)]
      const delivery = await n1.send(url, { selector: 'name=seed', dest: name })
      assert.deepEqual([delivery.state, await hashOf(seed.received(name))], ['done', sha256(bytes)])
      assert.ok((await seed.contents()).some((content) => content.name === 'ü.bin'))
      assert.equal((await n1.get(url, { output })).error, undefined)
      assert.deepEqual([await hashOf(output), await seed.metric(RECEIVED)], [sha256(bytes), before + bytes.length])
      assert.equal((await n1.get(`${site}/empty`, { output })).error?.code, 'source-empty')
      assert.equal((await n1.get(`${site}/empty`, { output: `${output} ${name}` })).error, undefined)
      assert.equal((await readFile(`${output} ${name}`)).length, 0)

      const source = createFtpSource(new URL(url), { authorities: [CERTIFICATE] })
      const { validator, chunks } = await source.open({ signal: t.signal })
      for await (const _ of chunks) break
      assert.equal(sha256(await readAll(source, { validator: validator!, offset: MIB })), sha256(bytes.subarray(MIB)))
    })
  }

  await t.test('a file that is written twice in a row is never stale', async () => {
    for (const text of ['one', 'two']) {
      await chmod(await cluster.file('site/new', Buffer.from(text)), 0o644)
      await n1.get(`ftp://${plain}/new`, { output })
      assert.equal(await readFile(output, 'utf8'), text)
    }
  })

  await t.test('errors name the cause, and never the password', async () => {
    for (const [url, code, words] of [
      [`ftp://${plain}/none`, 1, /does not exist \(FTP 550\)/],
      [`ftp://${plain}/closed`, 1, /refused access \(FTP 550\)/],
      [`ftp://${plain}/folder`, 2, /is a folder/],
      [`ftps://${plain}/empty`, 1, /AUTH TLS/],
      [`ftp://${explicit}/empty`, 1, /for TLS, write ftps:/],
      [`ftp://alice:s3cret@${plain}/empty`, 1, /refused access \(FTP 530\)/],
      [`ftp://alice:s3cret/x@${plain}/empty`, 2, /not a URL/],
    ] as const) {
      const result = await n1.cli('get', url, '-o', output)
      assert.match(result.stderr, words)
      assert.deepEqual([result.code, `${result.stdout}${result.stderr}`.includes('s3cret')], [code, false])
    }
    assert.deepEqual([seed.logged('s3cret'), n1.logged('s3cret'), await n1.metric(RECEIVED)], [[], [], 0])
  })
})

test(variation('when the seed is lost, the next one logs in and reads only what the receivers lack'), async (t) => {
  const [cluster, server] = await Promise.all([Cluster.open(t), FtpServer.start()])
  t.after(() => server.close())
  const bytes = sampleBytes('resumed', 20 * MIB)
  server.put('big', bytes)
  server.faults.push({ at: 16 * MIB, stalls: true })
  server.replies['PASS'] = (password) => (password === 's3/cret' ? undefined : '530 Login incorrect.')
  const secured = new SecuredCluster(cluster)
  const names = ['s0', 'n1', 's1']
  const directories = await Promise.all(names.map((name) => secured.directory(name, name === 'n1' ? 'node' : 'seed')))
  // The stalled transfer must outlast the wait for the receiver.
  const flags = ['--source-idle-timeout', '10m']
  const agents = await cluster.startAll(names, (name) => ({ dataDirectory: directories[names.indexOf(name)]!, flags }))
  const [s0, n1, s1] = agents as [Agent, Agent, Agent]
  const { host, href } = server.url('big')
  const { id } = await n1.begin(`ftp://alice:s3%2Fcret@${host}/big`, { selector: 'name=n1', dest: 'big' })
  const heldBy = async (agent: Agent): Promise<number> => (await agent.contents())[0]?.haveBytes ?? 0
  await until('n1 holds all that was read', async () => {
    const held = await heldBy(n1)
    return held >= 12 * MIB && held >= Math.max(await heldBy(s0), await heldBy(s1))
  })
  const [owner, standby] = s1.logged('fetching from the source').length > 0 ? [s1, s0] : [s0, s1]
  await owner.end('SIGKILL')
  const delivery = await n1.ended(id)
  assert.deepEqual([delivery.state, delivery.source, await hashOf(n1.received('big'))], ['done', href, sha256(bytes)])
  assert.ok(server.offsets.length === 2 && server.offsets[1]! >= 8 * MIB, `transfers began at ${server.offsets.join()}`)
  assert.equal(await standby.metric(RECEIVED), bytes.length - server.offsets[1]! - 1024)
  assert.equal((await n1.get(href)).error?.code, 'source-forbidden')
  assert.doesNotMatch(JSON.stringify([delivery, ...agents.map(({ log }) => log)]), /s3(?:\/|%2F)cret|alice/)
})

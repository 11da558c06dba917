/** `polycast send` from a machine without an agent. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { chmod, readFile, stat, writeFile } from 'node:fs/promises'
import { createServer as createHttpServer, request } from 'node:http'
import { connect, createServer, type AddressInfo, type Server } from 'node:net'
import path from 'node:path'
import test, { type TestContext } from 'node:test'
import type { UploadedEvent } from '#src/cli/send/upload/path-upload.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, KIB, MIB, nextAddress, runCli, sampleBytes, type Agent, type CliResult } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

async function listening(t: TestContext, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A relay to an agent's API. It cuts a connection when `isCut` says so, given the bytes of that connection and of all. */
async function relayTo(t: TestContext, agent: Agent, isCut: (bytes: number, allBytes: number) => boolean): Promise<string> {
  const [host = '', port] = agent.http.split(':')
  let allBytes = 0
  const server = createServer((client) => {
    const upstream = connect(Number(port), host)
    let bytes = 0
    for (const socket of [client, upstream]) socket.on('error', () => [client, upstream].map((one) => one.destroy()))
    client.on('data', ({ length }) => isCut((bytes += length), (allBytes += length)) && client.destroy(new Error('cut')))
    client.pipe(upstream).pipe(client)
  })
  return listening(t, server)
}

function uploadOf({ code, stdout, stderr }: CliResult): UploadedEvent {
  assert.equal(code, 0, stderr + stdout)
  return JSON.parse(stdout.split('\n')[0]!) as UploadedEvent
}

test('a machine without an agent sends its own files', async (t) => {
  const cluster = await Cluster.open(t)
  const secured = new SecuredCluster(cluster)
  for (const name of ['s1', 'web1']) await secured.directory(name, name === 's1' ? 'seed' : 'node')
  const flags = (name: string): string[] => ['--tag', `role=${name.slice(0, -1)}`, '--upload-limit', '8MiB']
  const [s1, web1] = (await cluster.startAll(['s1', 'web1'], (name) => ({ flags: flags(name) }))) as [Agent, Agent]
  const made = await s1.cli('token', 'create', '--role', 'deliver', '--name', 'ci', '--to', 'role=web', '--dest', 'app')
  const token = await cluster.file('token', Buffer.from(made.stdout))
  const sendAt = (api: string, source: string, ...more: string[]): Promise<CliResult> =>
    runCli('send', source, ...(more.includes('--to') ? [] : ['--to', 'role=web']), '--mkdir', '--token-file', token, '--api', api, ...more)
  const upload = (source: string, dest: string, ...more: string[]): Promise<CliResult> =>
    sendAt(s1.http, source, '--dest', dest, '--upload', '--json', ...more)

  await t.test('a directory keeps its rules, and the next version takes its chunks from a member', async () => {
    const build = path.dirname(await cluster.file('build/large', sampleBytes('large', 2 * MIB)))
    await writeFile(path.join(build, '.polycastignore'), '*.log\n')
    await writeFile(path.join(build, 'make.log'), 'of the build')
    const first = uploadOf(await upload(build, 'app/site'))
    assert.equal(first.uploadedBytes, first.totalBytes)
    await assert.rejects(stat(web1.received('app/site/make.log')))
    await writeFile(web1.received('app/site/own.log'), 'of the member')
    await s1.api('DELETE', `/v1/contents/${first.contentId}?force=true`)
    await writeFile(path.join(build, 'version'), '2')
    const second = uploadOf(await upload(build, 'app/site', '--delete'))
    assert.ok(second.uploadedBytes < 256 * KIB, `${second.uploadedBytes} bytes`)
    assert.equal(await readFile(web1.received('app/site/version'), 'utf8'), '2')
    assert.equal(await readFile(web1.received('app/site/own.log'), 'utf8'), 'of the member')
    for (const { contentId } of [first, second]) await s1.api('DELETE', `/v1/contents/${contentId}?force=true`)
    assert.equal(uploadOf(await upload(build, 'app/other', '--release', '--dry-run')).uploadedBytes, 0)
    await assert.rejects(stat(web1.received('app/other')))
    uploadOf(await upload(build, 'app/other', '--release'))
    assert.equal(await readFile(web1.received('app/other/current/version'), 'utf8'), '2')
  })

  await t.test(variation('a file keeps its mode, and arrives through cut connections and a killed agent'), async () => {
    const bytes = sampleBytes('tool', 4 * MIB)
    const source = await cluster.file('tool', bytes)
    await chmod(source, 0o750)
    let restarted: Promise<void> | undefined
    const api = await relayTo(t, s1, (own, all) => {
      if (all > 4 * MIB) restarted ??= s1.end('SIGKILL').then(() => s1.start())
      return own > 700 * KIB
    })
    const result = await sendAt(`${nextAddress()}:1,${api}`, source, '--dest', 'app/', '--upload', '--json')
    await restarted
    assert.ok(restarted !== undefined && uploadOf(result).uploadedBytes < 6 * MIB)
    assert.deepEqual(await readFile(web1.received('app/tool')), bytes)
    assert.equal((await stat(web1.received('app/tool'))).mode & 0o777, 0o750)
  })

  await t.test(variation('an upload that is collected before its order is repeated'), async () => {
    const source = await cluster.file('collected', sampleBytes('collected', 100 * KIB))
    const known = new Set((await s1.contents()).map(({ id }) => id))
    const removed: string[] = []
    const collect = async (): Promise<void> => {
      removed.push(...(await s1.contents()).map(({ id }) => id).filter((id) => !known.has(id)))
      for (const id of removed) await s1.api('DELETE', `/v1/contents/${id}?force=true`)
    }
    const proxy = createHttpServer((asked, response) => {
      const { method, url, headers } = asked
      const isFirstOrder = method === 'POST' && url === '/v1/deliveries' && removed.length === 0
      void (isFirstOrder ? collect() : Promise.resolve()).then(() => {
        const passed = request(`http://${s1.http}${url}`, { method, headers: { ...headers, host: s1.http }, agent: false }, (answer) =>
          answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
        )
        asked.pipe(passed.on('error', () => response.destroy()))
      })
    })
    const { contentId } = uploadOf(await sendAt(await listening(t, proxy), source, '--dest', 'app/collected', '--upload', '--json'))
    assert.deepEqual(removed, [contentId])
    assert.deepEqual(await readFile(web1.received('app/collected')), await readFile(source))
  })

  await t.test('limits are checked before a byte moves, and a file that changes is not delivered', async () => {
    const before = (await s1.contents()).length
    const source = await cluster.file('changing', sampleBytes('changing', MIB))
    assert.match((await upload(source, 'elsewhere')).stdout, /dest-outside-root|token-limited/)
    assert.match((await upload(source, 'app/x', '--to', 'all', '--here')).stdout, /order-refused/)
    assert.match((await upload(await cluster.file('huge', Buffer.alloc(9 * MIB)), 'app/x')).stdout, /upload-too-large/)
    assert.match((await upload(source, 'app/x', '--watch')).stdout, /--watch does not upload/)
    assert.equal((await s1.contents()).length, before)
    const api = await relayTo(t, s1, (_, all) => {
      if (all > 100 * KIB) appendFileSync(source, 'more')
      return false
    })
    assert.match((await sendAt(api, source, '--dest', 'app/x', '--upload')).stderr, /changing changed while it was read/)
    await assert.rejects(stat(web1.received('app/x')))
  })

  await t.test(variation('the agent that takes the upload gets the file too, if it is selected'), async () => {
    const source = await cluster.file('everywhere', sampleBytes('everywhere', KIB))
    uploadOf(await sendAt(web1.http, source, '--dest', 'app/everywhere', '--upload', '--json'))
    assert.deepEqual(await readFile(web1.received('app/everywhere')), await readFile(source))
  })

  await t.test(variation('--timeout ends an upload that does not get through'), async () => {
    const api = await relayTo(t, s1, (bytes) => bytes > 4 * KIB)
    const source = await cluster.file('stuck', sampleBytes('stuck', MIB))
    const { code, stdout } = await sendAt(api, source, '--dest', 'app/stuck', '--upload', '--json', '--timeout', '2s')
    assert.match(stdout, /upload-timeout/)
    assert.equal(code, 3)
  })

  await t.test("a caller that may read the agent's paths is refused where it has another file", async () => {
    // These paths lead to a file of its own for each process. The bytes of the second are the same for both.
    const other = await sendAt(s1.http, '/proc/self/cmdline', '--dest', 'app/x')
    assert.equal(other.code, 2)
    assert.match(other.stderr, /the two differ[^]*--upload[^]*--agent-path/)
    const same = await sendAt(s1.http, '/proc/self/cgroup', '--dest', 'app/x')
    assert.match(same.stderr, /from the agent's machine, s1; it is the same here/)
    assert.equal((await sendAt(s1.http, '/proc/self/cmdline', '--dest', 'app/x', '--agent-path')).code, 0)
    assert.match(await readFile(web1.received('app/x'), 'utf8'), /\0agent\0/)
  })
})

/** A secured cluster and an unsecured agent, with a secret planted in each thing that they protect (protected-things.ts). */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { chmod } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { SampleArchive, sampleImage } from '#src/agent/images/archives/testing/sample-archives.js'
import { ownPlatform } from '#src/agent/images/distribution/preheat/platforms.js'
import { digestOf, MockRegistry } from '#src/agent/images/distribution/testing/mock-registry.js'
import { Cluster, nextAddress, runCli, until, type Agent } from '../../testing/cluster.ts'
import type { Secret } from './protected-things.ts'
import type { Hints } from './sample-value.ts'

export interface PlantedCluster {
  readonly cluster: Cluster
  /** `hq` is the seed, and the orders name only `web`. `solo` is unsecured, and has sent the same things to itself. */
  readonly agents: Readonly<Record<'hq' | 'web' | 'other' | 'till' | 'solo', Agent>>
  readonly tokens: Readonly<Record<'liveToken' | 'limitedToken' | 'readToken' | 'deliverToken' | 'admin', string>>
  readonly secrets: Readonly<Record<Secret, readonly string[]>>
  /** Values for the fields of requests, which aim at the planted things. */
  readonly hints: Hints
  /** The secret in the URL of the cache's upstream, which only `web` and `solo` are given. */
  readonly cacheToken: string
  /** The cluster's names, as `catalog export` writes them. */
  readonly catalog: string
  /** The targets of the sent image at a mirror. */
  readonly imageTargets: readonly string[]
  /** All that an actor must not change. */
  readonly state: () => Promise<unknown>
}

async function ok(agent: Agent, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await agent.cli(...args)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout.trim()
}

export async function plantCluster(t: TestContext): Promise<PlantedCluster> {
  const cluster = await Cluster.open(t)
  // The agents have to protect their own directories.
  await chmod(cluster.directory, 0o755)
  const plant = (): string => `planted${randomBytes(16).toString('hex')}`
  const [order, dest, hookOutput, file, image, message, credentials, cacheToken] = [
    plant(),
    plant(),
    plant(),
    plant(),
    plant(),
    plant(),
    plant(),
    plant(),
  ]
  const server = createServer((_request, response) => response.end(file))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const [site, registry] = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`, await MockRegistry.start(t)]
  const inPrivate = async (name: string, text: string | Uint8Array): Promise<string> => {
    const written = await cluster.file(`private/${name}`, Buffer.from(text))
    await chmod(written, 0o600)
    return written
  }
  const [handled, said] = [path.join(cluster.directory, 'handled'), await inPrivate('said', hookOutput)]
  const config = await inPrivate('agent.yaml', `cache: ["paid=${site}/t/${cacheToken}/"]`)
  const flagsOf = (): string[] => [
    ...['--hook', `say=cat ${said}`, '--event-handler', `user,query=touch ${handled}`, '--mirror-registry', registry.host],
    ...['--config', config, '--cache-bind', `${nextAddress()}:0`, '--play-bind', `${nextAddress()}:0`, '--play-topics', 'open'],
  ]

  const [address, dataOf] = [nextAddress(), (name: string) => path.join(cluster.directory, `data-${name}`)]
  const tokenIn = (text: string): string => /pc1\.\S+/.exec(text)![0]
  await runCli('init', '--data', dataOf('hq'), '--name', 'hq', '--address', address)
  const [hq, solo] = await Promise.all([
    cluster.start('hq', { address, flags: ['--mirror-registry', registry.host, '--metrics-bind', `${address}:0`] }),
    cluster.start('solo', { flags: flagsOf() }),
  ])
  const made = (...flags: string[]): Promise<string> => ok(hq, 'token', 'create', ...flags)
  const [full, limited, liveToken, limitedToken, readToken, deliverToken, admin] = await Promise.all([
    made('--uses', '3').then(tokenIn),
    made('--limited', '--subscribe', 'open').then(tokenIn),
    made('--role', 'live', '--subscribe', 'open', '--publish', 'open'),
    made('--role', 'deliver', '--name', 'ci', '--dest', 'of-ci'),
    ...['read', 'deliver', 'admin'].map((role) => made('--role', role)),
  ])
  const add = async (name: string, token: string, ...flags: string[]): Promise<Agent> => {
    const joined = await runCli('join', hq.swarm, '--token', token, '--data', dataOf(name), '--name', name)
    assert.equal(joined.code, 0, joined.stderr)
    return cluster.start(name, { flags })
  }
  const [web, other, gone, till] = await Promise.all([
    add('web', full, ...flagsOf()),
    add('other', full),
    add('gone', full),
    add('till', limited),
  ])
  await cluster.joined(hq, web, other, gone)
  await until('the limited member is listed', async () => (await hq.members()).some(({ name }) => name === 'till'))
  await gone.end('SIGTERM')

  const archive = new SampleArchive()
  const sample = sampleImage([image], ownPlatform().split('/')[1])
  const layer = digestOf(sample.layers[0]!)
  const saved = await inPrivate(
    'app.tar',
    await archive.put('manifest.json', [archive.dockerImage(sample, [`${registry.host}/team/app:1`])]).tar(),
  )
  await Promise.all([inPrivate(`old/${order}`, 'old'), inPrivate(`new/${order}`, file)])
  const source = (folder: string): string => path.join(cluster.directory, 'private', folder, order)
  const fill = async (at: Agent, to: string): Promise<void> => {
    const release = ['--to', to, '--dest', dest, '--release', '--then', 'say']
    await Promise.all([
      ok(at, 'send', source('old'), ...release).then(() => ok(at, 'send', source('new'), ...release, '--standing', '--id', 'release')),
      ok(at, 'send', `${site}/key?private_token=${credentials}`, '--header', `X-Key: ${credentials}`, '--to', to, '--dest', 'key'),
      ok(at, 'image', 'send', saved, '--to', to),
      ok(at, 'pub', 'salaries', message),
    ])
  }
  await Promise.all([fill(hq, 'web'), fill(solo, 'solo')])
  const contentId = (await hq.delivery('release')).contentId!
  await ok(hq, 'name', 'set', 'app', contentId)
  const epoch = /"epoch": ?"(\w+)"/.exec(await ok(hq, 'sub', 'salaries', '--from', '0', '--count', '1', '--json'))![1]
  const [gossipKey] = JSON.parse(readFileSync(path.join(hq.dataDirectory, 'trust/gossip-keys'), 'utf8')) as string[]

  const reference = `${registry.host}/team/app:1`
  const state = async (): Promise<unknown> => {
    // Only fields that do not change by themselves are compared.
    const read = async (agent: Agent, route: string, ...fields: string[]): Promise<string> =>
      JSON.stringify(await agent.api('GET', `/v1/${route}`), fields)
    return {
      answers: await Promise.all([
        read(hq, 'deliveries?scope=cluster', 'deliveries', 'id', 'state', 'members', 'name', 'receipt', 'status'),
        read(hq, 'names', 'names', 'name', 'contentId'),
        read(hq, 'tokens', 'tokens', 'id'),
        read(hq, 'inventory', 'machines', 'name'),
        read(hq, 'topics', 'topics', 'name', 'lastSeq'),
        read(web, 'images', 'images', 'name', 'digest'),
        hq.api('GET', '/v1/revocations'),
      ]),
      members: (await hq.members()).map(({ name, tags, isSeed }) => ({ name, tags, isSeed })),
      files: readdirSync(web.received(''), { recursive: true, encoding: 'utf8' })
        .filter((name) => !name.includes('.polycast'))
        .toSorted(),
      release: readFileSync(web.received(`${dest}/current/${order}`), 'utf8'),
      keys: readFileSync(path.join(hq.dataDirectory, 'trust/gossip-keys'), 'utf8'),
      isHandled: existsSync(handled),
    }
  }
  return {
    cluster,
    agents: { hq, web, other, till, solo },
    tokens: { liveToken, limitedToken, readToken: readToken!, deliverToken: deliverToken!, admin: admin! },
    secrets: {
      order: [order, dest, contentId, hookOutput],
      bytes: [file, image],
      message: [message],
      credentials: [credentials, cacheToken],
      gossipKey: [gossipKey!],
    },
    imageTargets: ['/v2/team/app/manifests/1', `/v2/team/app/blobs/${layer}`],
    state,
    cacheToken,
    catalog: await ok(hq, 'catalog', 'export', '-'),
    hints: {
      state: [JSON.stringify({ changedAt: Date.now(), authorities: [], bridges: [], revocations: [], gossipKeys: [] })],
      ...{
        id: ['release', contentId],
        ids: [['release']],
        delivery: ['release'],
        subject: ['delivery/release'],
        subjects: [['delivery/release']],
      },
      ...{ contentId: [contentId], swarmId: [contentId], source: [contentId], digest: [layer], image: [reference], ref: [reference] },
      ...{
        selector: ['name=web'],
        to: ['name=web'],
        reply: ['end'],
        after: [`${epoch}:0`],
        member: ['web'],
        name: ['gone'],
        dest: [dest],
        scope: ['cluster'],
        command: ['cancel'],
      },
      ...{ topic: ['salaries'], epoch: [epoch], file: ['camera.m3u8'], from: ['0'], key: [randomBytes(32).toString('base64')] },
    },
  }
}

/**
 * Real clients download through a secured cluster, set up by `polycast cache env` alone. Each is a new user behind a proxy that reaches
 * nothing, so a client that goes round the cache fails.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { askedHeaders, isCredential } from '#src/agent/deliveries/cache/cache-headers.js'
import type { Board } from '#src/agent/operations/board/board-data.js'
import { MockHub, type HubFault } from '#src/agent/transfer/sources/testing/mock-hub.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, hashOf, KIB, MIB, nextAddress, sampleBytes, sha256, until, type Agent, type CliResult } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import { startShell } from '../testing/shell.ts'
import { cacheOf, needsClients, newUser } from './testing/cache-clients.ts'
import { FileServer, type FileFault } from './testing/file-server.ts'
import { publishCondaPackage, publishDeb, publishNpmPackage, publishWheel } from './testing/sample-packages.ts'

/** Each member that wants a file, and the seed, also reads its first 256 KiB. All of that has to stay below half a copy. */
const FILE_BYTES = 4 * MIB
/** hf writes pieces of 10 MiB, and after a cut it asks only for the rest. */
const RESUMED_BYTES = 12 * MIB
const TOKEN = 'hf_reader'

/** A script that has ended, and the home directory in which it ran. */
type Run = CliResult & { readonly home: string }

interface Site {
  readonly agents: readonly [s: Agent, a: Agent, b: Agent]
  readonly hub: MockHub
  readonly servers: Readonly<Record<'pypi' | 'wheels' | 'npm' | 'debian' | 'files' | 'proxy', FileServer>>
  /** `before` runs ahead of `cache env`. */
  readonly run: (t: TestContext, agent: Agent, script: string, before?: string) => Promise<Run>
}

/** With `isViaSeeds`, the member `a` cannot reach the upstreams itself. */
async function openSite(all: TestContext, isViaSeeds = false): Promise<Site> {
  const cluster = await Cluster.open(all)
  const hub = await MockHub.start()
  all.after(() => hub.close())
  const start = (): Promise<FileServer> => FileServer.start(all)
  const [pypi, wheels, npm, debian, files, proxy] = await Promise.all([start(), start(), start(), start(), start(), start()])
  const upstreams = { hf: hub.endpoint, pypi: pypi.origin, npm: npm.origin, debian: `${debian.origin}/debian`, files: files.origin }
  const flags = Object.entries(upstreams).flatMap(([name, url]) => ['--cache', `${name}=${url}`])
  flags.push('--source-retry-pause', '10ms')
  const secured = new SecuredCluster(cluster)
  await Promise.all([secured.directory('s', 'seed'), secured.directory('a'), secured.directory('b')])
  const ownFlags: Record<string, string[]> = isViaSeeds
    ? { s: ['--cache-via-seeds', '*'], a: ['--cache-via-seeds', '*', '--http-proxy', proxy.origin] }
    : {}
  // The cache binds to an address that no upstream uses, so that no_proxy does not cover the upstreams.
  const agents = await cluster.startAll(['s', 'a', 'b'], (name) => ({
    flags: [...flags, ...(ownFlags[name] ?? []), '--cache-bind', `${nextAddress()}:0`],
  }))
  const run: Site['run'] = async (t, agent, script, before = ':') => {
    const home = path.join(cluster.directory, randomUUID())
    await mkdir(home)
    const environment = { ...newUser(home), http_proxy: proxy.origin, https_proxy: proxy.origin }
    const full = `cd; ${before}; lines=$(polycast cache env $FLAGS); eval "$lines"; ${script}`
    return { ...(await startShell(t, agent, full, environment).result), home }
  }
  return { agents: agents as [Agent, Agent, Agent], hub, servers: { pypi, wheels, npm, debian, files, proxy }, run }
}

/** Asserts that the script has succeeded, and has written exactly these bytes. */
async function assertGot({ code, stdout, stderr, home }: Run, files: Readonly<Record<string, string | Buffer>>): Promise<void> {
  assert.equal(code, 0, stderr + stdout)
  for (const [file, bytes] of Object.entries(files)) assert.equal(await hashOf(path.join(home, file)), sha256(Buffer.from(bytes)), file)
}

function assertFailed({ code, stdout, stderr }: Run, complaint: RegExp): void {
  assert.notEqual(code, 0, 'the client has succeeded')
  assert.match(stderr + stdout, complaint)
}

/**
 * Asserts that the upstream has sent a file only once. There is a margin, because each node that asks may read the file's first bytes to
 * learn its version.
 */
function assertLeftOnce(sentBytes: number | undefined, fileBytes: number): void {
  assert.ok(
    sentBytes !== undefined && sentBytes >= fileBytes && sentBytes < 1.5 * fileBytes,
    `${sentBytes} bytes of ${fileBytes} were sent`,
  )
}

/** Asserts that no client has sent a header that the cache mistakes for a credential. That client would share nothing. */
function assertAnonymous({ hub, servers }: Site): void {
  const names = [hub, ...Object.values(servers)].flatMap(({ requests }) =>
    requests.map(({ headers }) => Object.keys(askedHeaders(headers))),
  )
  const mistaken = new Set(names.flat().filter((name) => isCredential(name) && name !== 'authorization'))
  assert.deepEqual([...mistaken], [])
}

/** Applies a fault to the first `times` requests only. */
function atFirst<Fault>(times: number, fault: Fault): () => Fault | undefined {
  return () => (times-- > 0 ? fault : undefined)
}

/** A body that waits at an offset until `resume` is called. */
function stallAt(cutAt: number): { fault: FileFault & HubFault; resume: () => void } {
  let resume = (): void => undefined
  const resumesAfter = new Promise<void>((resolve) => (resume = resolve))
  return { fault: { cutAt, resumesAfter }, resume }
}

async function curlAt({ run }: Site, t: TestContext, agent: Agent, url: string): Promise<Run> {
  return run(t, agent, `curl -fsS --retry 2 -o file ${await cacheOf(agent)}/files${url}`)
}

/** Runs apt in a root of its own. Only the user's APT_CONFIG names the folder of downloads. */
function aptAt({ run }: Site, t: TestContext, agent: Agent, repositories: readonly string[], script: string): Promise<Run> {
  const before = `mkdir -p apt/{etc/apt/{apt.conf.d,preferences.d},var/lib/{apt/lists/partial,dpkg},var/cache/apt} debs/partial
    touch apt/var/lib/dpkg/status
    printf 'deb [trusted=yes] %s /\\n' ${repositories.join(' ')} > apt/etc/apt/sources.list
    echo "Dir \\"$HOME/apt\\"; Dir::Cache::archives \\"$HOME/debs\\"; APT::Sandbox::User \\"$(id -un)\\";" > own.conf
    export APT_CONFIG=$HOME/own.conf
    apt() { apt-get -q -y -o Dir=$HOME/apt -o Dir::State::status=$HOME/apt/var/lib/dpkg/status "$@"; }`
  return run(t, agent, script, before)
}

test('real clients of the cache', async (all) => {
  const site = await openSite(all)
  await withHub(all, site)
  await withPackages(all, site)
  await withFaults(all, site)
  await withKilledReader(all, site)
  assertAnonymous(site)
})

test(
  variation('a member that cannot reach the upstreams installs through the seed, and another member installs while they are all down'),
  needsClients('hf', 'pip', 'uv', 'npm', 'apt-get', 'micromamba'),
  async (t) => {
    const site = await openSite(t, true)
    const { agents, hub, servers, run } = site
    const [s, a, b] = agents
    const [large, small] = [sampleBytes('outage', FILE_BYTES), Buffer.from('small')]
    for (const [name, data] of Object.entries({ large, small })) {
      publishWheel(servers.pypi, servers.wheels, name, data)
      await publishNpmPackage(servers.npm, name, data)
    }
    const deb = publishDeb(servers.debian, '/debian', 'large', large)
    await publishCondaPackage(servers.files, '/channel', 'small', small)
    const model = { 'weights.bin': large, 'config.json': '{}' }
    hub.commit('team/model', model)
    hub.repository('team/gated', { access: 'gated', readers: [TOKEN] })
    const gated = { 'gated.bin': sampleBytes('gated', FILE_BYTES) }
    hub.commit('team/gated', gated)
    const getGated = (agent: Agent, token: string): Promise<Run> => run(t, agent, `HF_TOKEN=${token} hf download team/gated --local-dir .`)
    const installed = { 'large/data.bin': large, 'small/data.bin': small }
    const installAll = async (agent: Agent, pip: string): Promise<void> => {
      const channel = `${await cacheOf(agent)}/files/channel`
      const apt = 'apt update; apt install --download-only large'
      await Promise.all([
        run(t, agent, `${pip} install --target . large small`).then((ended) => assertGot(ended, installed)),
        run(t, agent, 'echo {} > package.json; npm install --no-audit large small; mv node_modules/* .').then((ended) =>
          assertGot(ended, installed),
        ),
        run(t, agent, 'hf download team/model --local-dir .').then((ended) => assertGot(ended, model)),
        aptAt(site, t, agent, [`${servers.debian.origin}/debian`], apt).then((ended) =>
          assertGot(ended, { 'debs/large_1.0_all.deb': large }),
        ),
        run(t, agent, `micromamba create -y --no-rc --override-channels -c ${channel} -p ./env small`).then((ended) =>
          assertGot(ended, { 'env/small/data.bin': small }),
        ),
      ])
    }
    await installAll(a, 'pip')
    assertLeftOnce(servers.debian.sentBytes(deb), FILE_BYTES)
    assert.deepEqual(servers.proxy.requests, [])
    await assertGot(await getGated(b, TOKEN), gated)
    const answersOf = async ({ dataDirectory }: Agent): Promise<Set<string>> => new Set(await readdir(path.join(dataDirectory, 'answers')))
    await until('the seed has read each answer itself', async () => (await answersOf(a)).isSubsetOf(await answersOf(s)))

    for (const server of Object.values(servers)) server.outageStatus = 503
    hub.fault = () => ({ status: 503 })
    await installAll(b, 'uv pip')
    await assertGot(await getGated(b, TOKEN), gated)
    assertFailed(await run(t, b, `curl -fsS ${await cacheOf(b)}/hf/team/gated/resolve/main/gated.bin`), /503/)
    assert.ok((await b.metric('polycast_cache_stale_answers_total')) > 0)
    assertAnonymous(site)
  },
)

async function withHub(all: TestContext, { agents: [, a, b], hub, servers, run }: Site): Promise<void> {
  await all.test('hf download and snapshot_download read a model once, page by page and without Xet', needsClients('hf'), async (t) => {
    const shards = { 'one.safetensors': sampleBytes('one', FILE_BYTES), 'more/two + ü.safetensors': sampleBytes('two', FILE_BYTES) }
    const model = { ...shards, 'config.json': '{}', 'empty.txt': '', 'vocab.txt': 'word\n'.repeat(100 * KIB), 'tiny.bin': Buffer.of(1) }
    hub.commit('team/model', model)
    hub.pageEntries = 2
    const python = `import os, hf_xet, huggingface_hub as hub
os.symlink(hub.snapshot_download("team/model"), "model")
print(len(list(hub.list_repo_tree("team/model", recursive=True))))`
    const runs = await Promise.all([run(t, a, 'hf download team/model --local-dir model'), run(t, b, `python3 -c '${python}'`)])
    for (const one of runs) await assertGot({ ...one, home: path.join(one.home, 'model') }, model)
    assert.equal(runs[1].stdout, '7\n')
    assert.ok(hub.requests.some(({ url }) => url.includes('cursor=')))
    for (const shard of Object.keys(shards)) assertLeftOnce(hub.sentFiles()[shard], FILE_BYTES)
    assert.deepEqual([hub.xetCalls, servers.proxy.requests], [0, []])
  })

  await all.test(variation('get of an hf:// source reads the hub itself, although HF_ENDPOINT names the cache'), async (t) => {
    hub.commit('team/direct', { 'config.json': '{}' })
    await assertGot(await run(t, a, 'polycast get hf://team/direct -o "$HOME/model"'), { 'model/config.json': '{}' })
    assert.ok(!hub.requests.some(({ url, headers }) => url.includes('team/direct') && 'cdn-loop' in headers))
  })

  await all.test('a gated model that the cluster has is given only for a token that the hub accepts', needsClients('hf'), async (t) => {
    const weights = sampleBytes('gated', FILE_BYTES)
    hub.repository('team/gated', { access: 'gated', readers: [TOKEN] })
    hub.tokens.add('hf_stranger')
    hub.commit('team/gated', { 'gated.bin': weights })
    const download = (agent: Agent, token: string): Promise<Run> => run(t, agent, `HF_TOKEN=${token} hf download team/gated --local-dir .`)
    await assertGot(await download(a, TOKEN), { 'gated.bin': weights })
    const [reader, ...refused] = await Promise.all([download(b, TOKEN), download(a, ''), download(a, 'hf_stranger')])
    await assertGot(reader, { 'gated.bin': weights })
    for (const one of refused) {
      assertFailed(one, /gated repo|requires approval|restricted/i)
      assert.ok(!existsSync(path.join(one.home, 'gated.bin')))
    }
    assertLeftOnce(hub.sentFiles()['gated.bin'], FILE_BYTES)
  })

  await all.test(
    variation('hf gets the right bytes from a hub that is slow, cut or busy, and an error for wrong ones'),
    needsClients('hf'),
    async (t) => {
      const faults: Record<string, () => HubFault | undefined> = {
        'slow.bin': () => ({ rateBytesPerSec: MIB }),
        'cut.bin': atFirst(2, { cutAt: 512 * KIB }),
        'busy.bin': atFirst(1, { status: 429, retryAfterSec: 1 }),
      }
      const model = Object.fromEntries(Object.keys(faults).map((file) => [file, sampleBytes(file, FILE_BYTES)]))
      hub.commit('team/shaky', model)
      hub.commit('team/wrong', { 'wrong.bin': sampleBytes('wrong', RESUMED_BYTES) })
      faults['wrong.bin'] = () => ({ isCorrupt: true })
      hub.fault = ({ route, method, file = '' }) => (route === 'cdn' && method === 'GET' ? faults[file]?.() : undefined)
      const [shaky, wrong] = await Promise.all([
        run(t, a, 'hf download team/shaky --local-dir .'),
        run(t, b, 'hf download team/wrong --local-dir .'),
      ])
      await assertGot(shaky, model)
      assertFailed(wrong, /does not match|digest|Connection reset|peer closed connection/i)
      assert.ok(!existsSync(path.join(wrong.home, 'wrong.bin')))
    },
  )
}

async function withPackages(all: TestContext, site: Site): Promise<void> {
  const { agents, servers, run } = site
  const [s, a, b] = agents
  const [large, small] = [sampleBytes('package', FILE_BYTES), Buffer.from('small')]

  await all.test('pip and uv read a wheel on another host once, and see a new version at once', needsClients('pip', 'uv'), async (t) => {
    const url = publishWheel(servers.pypi, servers.wheels, 'large', large)
    publishWheel(servers.pypi, servers.wheels, 'small', small)
    await assertGot(await run(t, a, 'pip install --target . large small'), { 'large/data.bin': large, 'small/data.bin': small })
    publishWheel(servers.pypi, servers.wheels, 'small', Buffer.from('newer'), '2.0')
    for (const agent of [a, b])
      await assertGot(await run(t, agent, 'uv pip install --target . large small'), { 'large/data.bin': large, 'small/data.bin': 'newer' })
    assertLeftOnce(servers.wheels.sentBytes(url), FILE_BYTES)
  })

  await all.test('uv keeps a private index that a flag or the project names', needsClients('uv'), async (t) => {
    const own = await FileServer.start(t)
    publishWheel(own, own, 'shared', Buffer.from('private'))
    publishWheel(servers.pypi, servers.wheels, 'shared', Buffer.from('public'), '9.0')
    const index = `${own.origin}/simple/`
    const project = `[project]\nname = "p"\nversion = "1"\ndependencies = ["shared"]\n[[tool.uv.index]]\nurl = "${index}"\ndefault = true`
    const byFlag = await run(t, a, `unset http_proxy; uv pip install --index-url ${index} --target . shared`)
    await assertGot(byFlag, { 'shared/data.bin': 'private' })
    const script = 'unset http_proxy UV_NO_CONFIG; uv sync; cp .venv/lib/*/site-packages/shared/data.bin .'
    const byProject = await run(t, a, script, `echo '${project}' > pyproject.toml; FLAGS=--allow=index-replaced`)
    await assertGot(byProject, { 'data.bin': 'private' })
    assert.match((await run(t, a, 'true', `echo '${project}' > pyproject.toml`)).stderr, /pyproject\.toml names the source/)
  })

  await all.test("npm's lock file names no cache, and npm ci at another node reads no tarball again", needsClients('npm'), async (t) => {
    const url = await publishNpmPackage(servers.npm, '@team/large', large)
    await publishNpmPackage(servers.npm, 'small', small)
    const installed = { 'node_modules/@team/large/data.bin': large, 'node_modules/small/data.bin': small }
    const first = await run(t, a, 'echo {} > package.json; npm install @team/large small')
    await assertGot(first, installed)
    assert.doesNotMatch(await readFile(path.join(first.home, 'package-lock.json'), 'utf8'), /http:/)
    await assertGot(await run(t, b, `cp ${first.home}/package*.json .; npm ci`), installed)
    assertLeftOnce(servers.npm.sentBytes(url), FILE_BYTES)
    assert.deepEqual(servers.proxy.requests, [])
  })

  await all.test(
    "apt asks the cache for the named host, and the user's proxy for others and for https",
    needsClients('apt-get'),
    async (t) => {
      const [named, other] = [`${servers.debian.origin}/debian`, `${servers.wheels.origin}/other`]
      const url = publishDeb(servers.debian, '/debian', 'large', large)
      publishDeb(servers.proxy, other, 'small', small)
      for (const agent of [a, b]) {
        const ended = await aptAt(site, t, agent, [named, other], 'apt update; apt install --download-only large small')
        await assertGot(ended, { 'debs/large_1.0_all.deb': large, 'debs/small_1.0_all.deb': small })
      }
      assertLeftOnce(servers.debian.sentBytes(url), FILE_BYTES)
      await aptAt(site, t, a, [named.replace('http:', 'https:')], 'apt -o Acquire::Retries=0 update')
      const proxied = servers.proxy.requests.splice(0).filter((request) => !request.url.startsWith(other))
      assert.deepEqual([...new Set(proxied.map(({ method, url }) => `${method} ${url}`))], [`CONNECT ${new URL(named).host}`])
    },
  )

  await all.test('curl gets a file by its path, by proxy and in parts, and top shows the saving', needsClients('curl'), async (t) => {
    servers.files.put('/tool.bin', large)
    await assertGot(await curlAt(site, t, a, '/tool.bin'), { file: large })
    const curl = `curl -fsS --proxy ${await cacheOf(b)}`
    const url = `${servers.files.origin}/tool.bin`
    await assertGot(await run(t, b, `${curl} -r 0-999 -o file ${url}; ${curl} -C - -o file ${url}`), { file: large })
    assertLeftOnce(servers.files.sentBytes('/tool.bin'), FILE_BYTES)
    assertFailed(await run(t, b, `${curl} ${servers.proxy.origin}/tool.bin`), /403/)
    assert.deepEqual(servers.proxy.requests, [])

    const metrics = (await Promise.all(agents.map((agent) => agent.metrics()))).join('')
    const saved = [...metrics.matchAll(/^polycast_cache_bytes_total\{.*from="(?:peers|disk)".*\} (\d+)$/gm)].map((match) =>
      Number(match[1]),
    )
    const savedBytes = saved.reduce((sum, bytes) => sum + bytes, 0)
    assert.ok(savedBytes >= FILE_BYTES)
    await until('the board has the sum of all nodes', async () => {
      return (JSON.parse((await s.cli('top', '--json')).stdout) as Board).registry.cacheSavedBytes === savedBytes
    })
    assert.match((await s.cli('top')).stdout, /^(?![^]*Saved at registries)[^]*Saved by the cache +[\d.]+ MiB \(/)
  })
}

async function withFaults(all: TestContext, site: Site): Promise<void> {
  const { agents, servers, run } = site
  const [, a, b] = agents
  const { files } = servers
  const half = FILE_BYTES / 2

  await all.test(
    variation('pip, uv, npm and apt get the right bytes after a cut and a 429'),
    needsClients('pip', 'uv', 'npm', 'apt-get'),
    async (t) => {
      const data = sampleBytes('shaky package', FILE_BYTES)
      const shake = (server: FileServer, url: string): void => {
        const faults = [{ status: 429 }, { cutAt: half }, { cutAt: half }]
        server.faults.set(url, () => faults.shift())
      }
      for (const name of ['forpip', 'foruv']) shake(servers.wheels, publishWheel(servers.pypi, servers.wheels, name, data))
      shake(servers.npm, await publishNpmPackage(servers.npm, 'shaky', data))
      shake(servers.debian, publishDeb(servers.debian, '/debian/shaky', 'shaky', data))
      const [pip, uv, npm, apt] = await Promise.all([
        run(t, a, 'pip install --target . forpip'),
        run(t, b, 'uv pip install --target . foruv'),
        run(t, a, 'echo {} > package.json; npm install --fetch-retry-mintimeout 1000 shaky'),
        aptAt(site, t, b, [`${servers.debian.origin}/debian/shaky`], 'apt update; apt install --download-only shaky'),
      ])
      await assertGot(pip, { 'forpip/data.bin': data })
      await assertGot(uv, { 'foruv/data.bin': data })
      await assertGot(npm, { 'node_modules/shaky/data.bin': data })
      await assertGot(apt, { 'debs/shaky_1.0_all.deb': data })
    },
  )

  await all.test('curl, which checks no hash, never gets a mix of two versions, nor an old one', needsClients('curl'), async (t) => {
    const [before, after, last] = ['before', 'after', 'last'].map((seed) => sampleBytes(seed, FILE_BYTES)) as [Buffer, Buffer, Buffer]
    files.put('/changing', before)
    // The file is replaced while the first half of its old version is on its way.
    files.faults.set('/changing', () => {
      files.put('/changing', after)
      files.faults.delete('/changing')
      return { cutAt: half }
    })
    const during = await curlAt(site, t, a, '/changing')
    if (during.code === 0) await assertGot(during, { file: after })
    else assertFailed(during, /curl: \((18|22|56)\)/)
    await assertGot(await curlAt(site, t, b, '/changing'), { file: after })
    files.put('/changing', last)
    await assertGot(await curlAt(site, t, b, '/changing'), { file: last })
  })

  await all.test(
    variation('curl fails at an upstream that is always cut, always busy or lies about its length'),
    needsClients('curl'),
    async (t) => {
      const cases = [
        { url: '/cut', bytes: FILE_BYTES, fault: { cutAt: half }, complaint: /curl: \((18|22|56)\)/ },
        { url: '/busy', bytes: FILE_BYTES, fault: { status: 429 }, complaint: /429/ },
        { url: '/short', bytes: FILE_BYTES, fault: { extraBytes: 1 }, complaint: /curl: \((18|22|56)\)/ },
        { url: '/small-and-short', bytes: KIB, fault: { extraBytes: 1 }, complaint: /curl: \((18|22|56)\)/ },
      ]
      const tried = cases.map(async ({ url, bytes, fault, complaint }) => {
        const data = sampleBytes(url, bytes)
        files.put(url, data)
        files.faults.set(url, () => fault)
        assertFailed(await curlAt(site, t, a, url), complaint)
        files.faults.delete(url)
        await assertGot(await curlAt(site, t, b, url), { file: data })
      })
      await Promise.all(tried)
    },
  )
}

async function withKilledReader(all: TestContext, { agents, hub, run }: Site): Promise<void> {
  await all.test(variation('hf gets the right bytes although the node that reads the hub is killed'), needsClients('hf'), async (t) => {
    const weights = sampleBytes('killed', RESUMED_BYTES)
    hub.commit('team/killed', { 'killed.bin': weights })
    const { fault, resume } = stallAt(RESUMED_BYTES / 2)
    hub.fault = ({ route }) => (route === 'cdn' ? fault : undefined)
    const readBytes = (): Promise<number[]> => Promise.all(agents.map((agent) => agent.metric('polycast_source_received_bytes_total')))
    const before = await readBytes()
    const download = (agent: Agent): Promise<Run> => run(t, agent, 'hf download team/killed --local-dir .')
    const runs = agents.slice(1).map(download)
    let reader = -1
    await until('a node has read a part', async () => {
      reader = (await readBytes()).findIndex((bytes, index) => bytes > before[index]! + MIB)
      return reader >= 0
    })
    await agents[reader]!.end('SIGKILL')
    resume()
    for (const [index, ended] of runs.entries()) if (index + 1 !== reader) await assertGot(await ended, { 'killed.bin': weights })
  })
}

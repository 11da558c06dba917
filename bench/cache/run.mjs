// The cache of models and packages with real clients: copies from the hub, speed from a neighbour, and many small packages. See README.md.
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { MockHub } from '../../dist/agent/transfer/sources/testing/mock-hub.js'
import { cacheOf, needsClients, newUser } from '../../dist/test/interop/testing/cache-clients.js'
import { FileServer } from '../../dist/test/interop/testing/file-server.js'
import { publishNpmPackage, publishWheel } from '../../dist/test/interop/testing/sample-packages.js'
import { Cluster, KIB, sampleBytes, sha256 } from '../../dist/test/testing/cluster.js'
import { digest, makeFile, median, parseBytes, round, stop } from '../bed.mjs'
import { membersOf, SUBJECT_OPTIONS } from '../subject.mjs'
import { startNginx } from '../wire/servers.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    ...SUBJECT_OPTIONS,
    shard: { type: 'string', default: '32M' },
    size: { type: 'string', default: '1G' },
    reps: { type: 'string', default: '3' },
    memory: { type: 'string', default: '/dev/shm' },
  },
})
const QUESTIONS = { model, neighbour, packages }
const NEEDS = { model: ['hf'], neighbour: ['curl', 'nginx'], packages: ['npm', 'uv'] }
const [SHARDS, NODES, PACKAGES] = [8, 8, 200]
const PACKAGE_BYTES = 20 * KIB

// Clusters keep their data in the temporary directory.
process.env.TMPDIR = values.memory
for (const name of positionals.length > 0 ? positionals : Object.keys(QUESTIONS)) {
  const { skip } = needsClients(...NEEDS[name])
  if (skip) throw new Error(`${name}: ${skip}`)
  const cleanUps = []
  const scope = { after: (cleanUp) => cleanUps.push(cleanUp) }
  try {
    for await (const figures of QUESTIONS[name](await Cluster.open(scope), scope))
      console.log(JSON.stringify({ question: name, ...figures }))
  } finally {
    for (const cleanUp of cleanUps.toReversed()) await cleanUp()
  }
}

async function* model(cluster, scope) {
  const hub = await MockHub.start()
  scope.after(() => hub.close())
  const shards = Object.fromEntries(numbered('shard', SHARDS).map((name) => [name, sampleBytes(name, parseBytes(values.shard))]))
  hub.commit('team/model', { ...shards, 'config.json': '{}' })
  const agents = await startAgents(cluster, NODES, { hf: hub.endpoint })
  const settings = await Promise.all(agents.map(variablesOf))
  const runs = await Promise.all(settings.map((variables) => asNewUser(cluster, variables, 'hf download team/model --local-dir .')))
  for (const [file, bytes] of Object.entries(shards)) {
    const wanted = sha256(bytes)
    for (const { home } of runs) if ((await digest(path.join(home, file))) !== wanted) throw new Error(`${file} is wrong`)
  }
  const bytes = SHARDS * parseBytes(values.shard)
  yield { bytes, hubBytes: hub.sentBytes, copies: round(hub.sentBytes / bytes, 4), seconds: Math.max(...runs.map((run) => run.seconds)) }
}

async function* neighbour(cluster, scope) {
  const file = makeFile(path.join(cluster.directory, 'large.bin'), parseBytes(values.size))
  const wanted = await digest(file)
  const processes = []
  scope.after(() => Promise.all(processes.map(stop)))
  const nginx = await startNginx(file, { memory: cluster.directory, processes })
  const curl = async (url) => {
    const { home, seconds } = await asNewUser(cluster, {}, `curl -fsS -o copy ${url}`)
    if ((await digest(path.join(home, 'copy'))) !== wanted) throw new Error(`the copy from ${url} is wrong`)
    await rm(home, { recursive: true })
    return seconds
  }
  const [holder, client] = await startAgents(cluster, 2, { files: new URL(nginx.url).origin })
  const urlAt = async (agent) => `${await cacheOf(agent)}/files/large.bin`
  await curl(await urlAt(holder))
  const runs = []
  for (let rep = 0; rep < Number(values.reps); rep++) {
    const direct = await curl(nginx.url)
    const sentBefore = nginx.sentBytes()
    runs.push({ direct, cached: await curl(await urlAt(client)), ownDisk: await curl(await urlAt(client)) })
    if (nginx.sentBytes() - sentBefore > parseBytes(values.size) / 10) throw new Error('the file came from nginx, not from the neighbour')
    for (const { id } of await client.contents()) await client.api('DELETE', `/v1/contents/${id}?force=true`)
    if ((await client.contents()).length > 0) throw new Error('the node has kept the file')
  }
  yield { bytes: parseBytes(values.size), ...compared(runs), ownDiskSeconds: median(runs, 'ownDisk') }
}

async function* packages(cluster, scope) {
  const [pypi, wheels, npm] = [await FileServer.start(scope), await FileServer.start(scope), await FileServer.start(scope)]
  const names = numbered('package', PACKAGES)
  for (const name of names) {
    publishWheel(pypi, wheels, name, sampleBytes(name, PACKAGE_BYTES))
    await publishNpmPackage(npm, name, sampleBytes(name, PACKAGE_BYTES))
  }
  const [, agent] = await startAgents(cluster, 2, { pypi: pypi.origin, npm: npm.origin })
  const settings = {
    direct: { UV_DEFAULT_INDEX: `${pypi.origin}/simple/`, npm_config_registry: npm.origin },
    cached: await variablesOf(agent),
  }
  const clients = { npm: 'echo {} > package.json; npm install --no-audit', uv: 'uv pip install --target node_modules' }
  for (const latencyMs of [0, 20]) {
    for (const server of [pypi, wheels, npm]) server.latencyMs = latencyMs
    for (const [client, command] of Object.entries(clients)) {
      const install = async (variables) => {
        const { home, seconds } = await asNewUser(cluster, variables, `${command} ${names.join(' ')}`)
        const installed = readdirSync(path.join(home, 'node_modules'))
        if (!names.every((name) => installed.includes(name))) throw new Error(`${client} has not installed all packages`)
        await rm(home, { recursive: true })
        return seconds
      }
      const runs = []
      for (let rep = 0; rep < Number(values.reps); rep++)
        runs.push({ direct: await install(settings.direct), cached: await install(settings.cached) })
      yield { client, latencyMs, ...compared(runs), firstCachedSeconds: runs[0].cached }
    }
  }
}

/** The first one is the seed. */
async function startAgents(cluster, count, upstreams) {
  const flags = ['--cache-bind', '127.0.0.1:0', ...Object.entries(upstreams).flatMap(([name, url]) => ['--cache', `${name}=${url}`])]
  const names = numbered('n', count)
  const optionsOf = await membersOf(cluster, names, 1)
  return cluster.startAll(names, (name) => optionsOf(name, flags))
}

async function variablesOf(agent) {
  return JSON.parse((await agent.cli('cache', 'env', '--json', '--allow', 'index-replaced')).stdout).variables
}

/** Times a script in a new home directory, so that the client's own cache is empty. */
async function asNewUser(cluster, variables, script) {
  const home = await mkdtemp(path.join(cluster.directory, 'home-'))
  const began = performance.now()
  await promisify(execFile)('sh', ['-ec', script], { cwd: home, env: { ...newUser(home), ...variables } })
  return { home, seconds: round((performance.now() - began) / 1000, 3) }
}

function compared(runs) {
  const [directSeconds, cachedSeconds] = [median(runs, 'direct'), median(runs, 'cached')]
  return { directSeconds, cachedSeconds, ratio: round(cachedSeconds / directSeconds) }
}

function numbered(prefix, count) {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`)
}

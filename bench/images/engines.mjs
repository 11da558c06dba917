/**
 * Measures pulls by docker and containerd themselves: directly, through an agent that finds another node with the image, and where the
 * agent is stopped or killed. Prints a JSON line for each way. README.md beside this file.
 *
 *   node bench/images/engines.mjs docker|containerd RATE [--image web|node] [--runs 3] [--images FOLDER] [--dir DIR] [--set FLAG]…
 */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { addressesOfHosts, cpuOf, onBed, onHost, round, runOnHost, startAgents } from '../bed.mjs'
import { credentials, polycast, SUBJECT_OPTIONS } from '../subject.mjs'
import { hostsFolder, startContainerd, startDocker } from './daemons.mjs'
import { ACCEPT, applications, blobsOf, REGISTRY_PORT, startRegistry } from './registry.mjs'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    ...SUBJECT_OPTIONS,
    set: { type: 'string', multiple: true, default: [] },
    image: { type: 'string', multiple: true, default: ['web', 'node'] },
    runs: { type: 'string', default: '3' },
    images: { type: 'string' },
    dir: { type: 'string', default: '/dev/shm' },
  },
})
const [engine, rate] = positionals
if (rate === undefined) {
  process.stderr.write('usage: engines.mjs docker|containerd RATE [--runs 3]; RATE as 100mbit or none\n')
  process.exit(2)
}
const MIRROR = '127.0.0.1:5001'
const DIFFERENCE_LIMIT_MS = 15_000
const PULL_LIMIT_MS = 240_000
/** Hosts: the registry's, that of the engines, and another node of the cluster. */
const [ENGINES, OTHER] = [1, 2]

await onBed(['2', '--rate', rate], values.dir, async ({ directory, processes }) => {
  const addresses = addressesOfHosts()
  const address = addresses.get('h0')
  const registry = `${address}:${REGISTRY_PORT}`
  const folder = applications(values.images)
  tell(`starting the registry, three agents and ${engine}`)
  await startRegistry({ k: 0, address, folder, directory, processes })
  const agents = []
  try {
    const flags = [`mirror-registry ${registry}`, `mirror-insecure ${registry}`, ...values.set]
    await startAgents({ n: 2, addresses, directory, flags, agents })
  } finally {
    processes.push(...agents)
  }
  if (engine === 'containerd') return measureContainerd({ directory, processes, registry, agent: agents[ENGINES] })
  const client = await startDocker({ k: ENGINES, directory, processes, registry })
  const docker = (...args) => runOnHost(ENGINES, ...client, ...args)
  for (const repository of values.image) await measureDocker({ docker, agents, folder, registry, repository })
})

/** Pulls the second build of an image by turns: directly, and through the agent, which has the first one. */
async function measureDocker({ docker, agents, folder, registry, repository }) {
  const pull = (image) => {
    tell(`docker pulls ${image}`)
    docker('pull', '-q', image)
  }
  for (const k of [ENGINES, OTHER]) fetchBy(k, folder, repository, 'build-1')
  const before = contentsOf(ENGINES)
  const seen = contentsOf(OTHER)
  fetchBy(OTHER, folder, repository, 'build-2')
  pull(`${registry}/${repository}:build-1`)
  const seconds = { directly: [], 'by the agent': [] }
  const spent = []
  let hasDifference = false
  for (let run = 0; run < Number(values.runs); run++) {
    for (const [way, host] of [
      ['directly', registry],
      ['by the agent', MIRROR],
    ]) {
      const image = `${host}/${repository}:build-2`
      const standing = standingOf(agents)
      const begunAt = performance.now()
      pull(image)
      seconds[way].push(round((performance.now() - begunAt) / 1000))
      if (host === MIRROR) spent.push(Object.entries(standingOf(agents)).map(([name, value]) => [name, round(value - standing[name])]))
      docker('rmi', '-f', image)
    }
    if (run === 0) hasDifference = await isDifferenceMade(seen)
    for (const id of contentsOf(ENGINES).keys()) if (!before.has(id)) runOnHost(ENGINES, ...polycast, 'content', 'rm', id, '--force')
  }
  const row = { engine: 'docker', rate, image: `${repository}:build-2`, has_difference: hasDifference }
  print({ ...row, way: 'directly', seconds: seconds.directly })
  print({ ...row, way: 'by the agent', seconds: seconds['by the agent'], spent: spent.map(Object.fromEntries) })
}

/** Totals since the agents began: their CPU time, the mirror's time to the first and last bytes of blobs, and the megabytes rebuilt. */
function standingOf(agents) {
  const headers = Object.entries(credentials()).flatMap(([name, value]) => ['-H', `${name}: ${value}`])
  const lines = runOnHost(ENGINES, 'curl', '-fsS', ...headers, 'http://127.0.0.1:7948/metrics').split('\n')
  const metric = (name) => Number(lines.find((line) => line.startsWith(`polycast_mirror_${name} `)).split(' ')[1])
  return {
    cpu_s: cpuOf(agents[ENGINES].child.pid),
    provider_cpu_s: cpuOf(agents[OTHER].child.pid),
    first_byte_s: metric('first_byte_seconds_sum'),
    last_byte_s: metric('last_byte_seconds_sum'),
    rebuilt_mb: metric('bytes_total{from="difference"}') / 1e6,
  }
}

/** An agent that is not there, or goes in the middle of a layer, costs no time that a direct pull would not take. */
async function measureContainerd({ directory, processes, registry, agent }) {
  const hosts = { direct: `[host."http://${registry}"]\n`, mirrored: `[host."http://${MIRROR}"]\ncapabilities = ["pull", "resolve"]\n` }
  for (const [name, text] of Object.entries(hosts)) hostsFolder(join(directory, name), registry, `server = "http://${registry}"\n${text}`)
  const client = await startContainerd({ k: ENGINES, directory, processes })
  const ctr = (...args) => runOnHost(ENGINES, ...client, ...args)
  const image = `${registry}/node:build-2`
  const pull = async (way, settings, meanwhile = () => undefined) => {
    tell(`containerd pulls ${image}: ${way}`)
    const begunAt = performance.now()
    const child = onHost(ENGINES, [...client, 'images', 'pull', '--hosts-dir', join(directory, settings), image], {
      stdio: ['ignore', 'ignore', 'inherit'],
      timeout: PULL_LIMIT_MS,
      killSignal: 'SIGKILL',
    })
    const ended = new Promise((resolve) => child.once('exit', (code, signal) => resolve(code ?? signal)))
    meanwhile()
    const code = await ended
    const seconds = round((performance.now() - begunAt) / 1000)
    print({ engine: 'containerd', rate, image: 'node:build-2', way, seconds: [seconds], ...(code === 0 ? {} : { failed: code }) })
    ctr('images', 'rm', '--sync', image)
    ctr('content', 'prune', 'references')
    return seconds
  }
  const directly = await pull('directly', 'direct')
  await pull('the agent is killed in the middle', 'mirrored', () => setTimeout(() => agent.child.kill('SIGKILL'), (directly / 3) * 1000))
  await pull('the agent is stopped', 'mirrored')
}

/** Makes the agent of a host get an image, as an engine would. */
function fetchBy(k, folder, repository, tag) {
  tell(`the agent of h${k} fetches ${repository}:${tag}`)
  const url = `http://${MIRROR}/v2/${repository}`
  runOnHost(k, 'curl', '-fsS', '-o', '/dev/null', '-H', ACCEPT, `${url}/manifests/${tag}`)
  for (const { digest } of blobsOf(folder, repository, tag)) runOnHost(k, 'curl', '-fsS', '-o', '/dev/null', `${url}/blobs/${digest}`)
}

/** Contents of a host's store by id. */
function contentsOf(k) {
  const { contents } = JSON.parse(runOnHost(k, ...polycast, 'content', 'ls', '--json'))
  return new Map(contents.map((content) => [content.id, content]))
}

/** Waits for the difference that the first request causes, so that later nodes find it. Returns whether it was made. */
async function isDifferenceMade(seen) {
  const isMade = ({ id, name, state }) => !seen.has(id) && name.startsWith('difference to') && state === 'complete'
  for (const endsAt = performance.now() + DIFFERENCE_LIMIT_MS; performance.now() < endsAt;) {
    if ([...contentsOf(OTHER).values()].some(isMade)) return true
    await new Promise((resolve) => setTimeout(resolve, 200))
  }
  return false
}

/** Names the step that begins, because the first row takes more than a minute. */
function tell(step) {
  process.stderr.write(`${Math.round(process.uptime())} s: ${step}\n`)
}

function print(row) {
  process.stdout.write(`${JSON.stringify(row)}\n`)
}

/**
 * Measures what a rest of the data plane's thread saves and costs: a receiver's memory of its own before the first delivery, after each
 * delivery and after each rest, and the time of a small delivery after a rest and right after that. Prints one JSON line. See README.md.
 *
 *   node bench/small/rest.mjs [--rounds N] [--megabytes N]
 */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { round } from '../bed.mjs'
import { bundle } from '../subject.mjs'

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, megabytes: { type: 'string', default: '64' } },
})
const directory = mkdtempSync(join(tmpdir(), 'polycast-bench-'))
const agents = []
try {
  const sender = await start('sender', [])
  const receiver = await start('receiver', ['--join', sender.gossip])
  await delay(3000)
  const result = { unused_mb: ownMb(receiver), awake_mb: [], rested_mb: [], first: [], second: [] }
  for (let turn = 0; turn < Number(values.rounds); turn++) {
    result.first.push(await deliver(sender, 1000))
    result.second.push(await deliver(sender, 1000))
    await deliver(sender, Number(values.megabytes) * 1e6)
    result.awake_mb.push(ownMb(receiver))
    while (agents.some(({ isAwake }) => isAwake)) await delay(50)
    result.rested_mb.push(ownMb(receiver))
  }
  console.log(JSON.stringify(result))
} finally {
  await Promise.all(agents.map(({ child }) => child.kill('SIGKILL') && once(child, 'exit')))
  rmSync(directory, { recursive: true, force: true })
}

async function start(name, more) {
  const flags = ['--name', name, '--data', join(directory, name), '--bind', '127.0.0.1', '--mirror', 'off', '--rest-after', '2s']
  flags.push('--gossip-port', '0', '--swarm-port', '0', '--http-port', '0', '--log-level', 'debug', ...more)
  const child = spawn(process.execPath, [bundle, 'agent', ...flags], { stdio: ['ignore', 'pipe', 'pipe'] })
  const agent = { child, isAwake: false }
  agents.push(agent)
  createInterface({ input: child.stderr }).on('line', (line) => {
    if (line.includes('the thread for transfers')) agent.isAwake = !line.includes('rests')
  })
  for await (const line of createInterface({ input: child.stdout })) {
    const [, gossip, api] = / gossip=(\S+) .* http=(\S+)/.exec(line)
    return Object.assign(agent, { gossip, api })
  }
  throw new Error(`${name} ended before it was ready`)
}

/** Delivers new bytes, and returns the time from the order to its end, and each agent's CPU time in it. */
async function deliver({ api }, bytes) {
  const path = join(directory, 'file')
  writeFileSync(path, randomBytes(bytes))
  const before = agents.map(cpuMs)
  const begunAt = performance.now()
  const body = JSON.stringify({ source: path, selector: 'all', here: false, dest: 'file' })
  const answer = await fetch(`${api}/v1/deliveries?reply=end`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  const delivery = await answer.json()
  if (delivery.state !== 'done') throw new Error(JSON.stringify(delivery))
  return { ms: Math.round(performance.now() - begunAt), cpu_ms: agents.map((agent, at) => Math.round(cpuMs(agent) - before[at])) }
}

/** Of the threads that run now. */
function cpuMs({ child }) {
  const timeOf = (id) => Number(readFileSync(`/proc/${child.pid}/task/${id}/schedstat`, 'utf8').split(' ')[0]) / 1e6
  return readdirSync(`/proc/${child.pid}/task`).reduce((sum, id) => sum + timeOf(id), 0)
}

function ownMb({ child }) {
  return round(Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))[1]) / 1000, 1)
}

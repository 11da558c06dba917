/**
 * Measures sessions alone, without agents: one process sends a file's worth of blocks to N others, which hash and write them.
 * It shows the sessions' own cost and speed, and whether any receiver is expelled, with many more receivers than one machine could run
 * agents.
 *
 *   node bench/multicast/sessions.mjs N F RATE [--loss PCT] [--reps R]        README.md has the fields
 *
 * SESSIONS names the `dist` whose sessions are measured, by default this one. It lets two versions be measured in turns.
 */
import { createRequire } from 'node:module'
import { openSync, writeSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { addressesOfHosts, bed, machineCpu, machineShare, onBed, onHost, parseBits, parseBytes, reader, round, within } from '../bed.mjs'
import { touchMemory } from '../touched-memory.mjs'

const here = fileURLToPath(import.meta.url)
const dist = process.env.SESSIONS ?? join(dirname(here), '../../dist')
const PLACE = { salt: new Uint8Array(0), key: undefined, group: '232.7.7.7', port: 7422, ttl: 1 }
const PARAMETERS = { sessionId: '0102030405060708', datagramBytes: 1472, blockSymbols: 200 }
const START_LIMIT_MS = 120_000
const LIMIT_TIMES = 6
const [role] = process.argv.slice(2)

if (role === 'receive') await receive(...process.argv.slice(3))
else if (role === 'send') await send(...process.argv.slice(3))
else await bench()

// ---- one host -------------------------------------------------------------------

function load(name) {
  return import(`${dist}/agent/transfer/multicast/session/${name}.js`)
}

function say(what) {
  process.stdout.write(`${JSON.stringify(what)}\n`)
}

function cpuSeconds() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function send(bytes, names) {
  let left = Number(bytes)
  let maxPayloadBytes = 0
  let startedAt = 0
  const { SessionHost } = await load('session-host')
  const host = new SessionHost()
  const onEvent = (message) => {
    if (message.type === 'open') {
      maxPayloadBytes = message.maxPayloadBytes
      say(message)
      setImmediate(() => host.invited(1, names.split(',')))
    }
    if (message.type === 'gone' && message.reason !== 'complete') say({ gone: message.name, reason: message.reason })
    if (message.type === 'want-blocks') {
      startedAt ||= performance.now()
      for (let count = message.count; count > 0 && left > 0; count--) {
        const payload = new Uint8Array(Math.min(left, maxPayloadBytes)).fill(left)
        left -= payload.length
        setImmediate(() => host.block(1, payload))
      }
      if (left === 0) setImmediate(() => host.end(1))
    }
    if (message.type !== 'finished') return
    const { status, sentBytes } = message
    say({ seconds: (performance.now() - startedAt) / 1000, cpu: cpuSeconds(), sentBytes, ...status })
    process.exit()
  }
  const settings = { parameters: PARAMETERS, ...PLACE, interface: 'eth0', family: 4, mode: 'fair', rateBytesPerSec: 0 }
  await host.send(1, settings, onEvent)
}

async function receive(name, path, invited) {
  const { blake3 } = createRequire(join(dist, '../package.json'))('@napi-rs/blake-hash')
  const file = openSync(path, 'w')
  let received = 0
  let cpu = 0
  const take = (payload) => {
    blake3(payload)
    writeSync(file, payload, 0, payload.length, received)
    received += payload.length
  }
  const [{ SessionReceivers }, { Pacer }] = await Promise.all([load('session-receivers'), load('session-pacer')])
  const onEvent = (message) => {
    if (message.type === 'heard') cpu = cpuSeconds()
    if (message.type === 'received') for (const { payload } of message.blocks) take(payload)
    if (message.type !== 'ended') return
    say({ reason: message.reason, received, cpu: cpuSeconds() - cpu, ...message.status })
    process.exit()
  }
  say('ready')
  const { value } = await reader(process.stdin).next()
  const { address: sender, controlPort } = JSON.parse(value)
  const settings = { parameters: PARAMETERS, ...PLACE, sender, controlPort, name, app: new Uint8Array(0), invited: Number(invited) }
  const receivers = new SessionReceivers(new Pacer({ mayBlock: false }))
  await receivers.receive(1, { ...settings, content: { isLive: false } }, onEvent).catch((error) => say({ reason: error.code }))
}

// ---- all of them ------------------------------------------------------------------

async function bench() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { loss: { type: 'string', default: '0' }, reps: { type: 'string', default: '1' } },
  })
  const [count, size, rate] = positionals
  if (rate === undefined) {
    process.stderr.write('usage: sessions.mjs N F RATE [--loss PCT] [--reps R]; F as 64M, RATE as 50mbit\n')
    process.exit(2)
  }
  const n = Number(count)
  const bytes = parseBytes(size)
  for (let rep = 0; rep < Number(values.reps); rep++) {
    const outcome = await onBed([String(n), '--rate', rate, '--buffer', '20'], '/dev/shm', (place) =>
      measure(place, n, bytes, parseBits(rate), values.loss),
    )
    process.stdout.write(`${JSON.stringify({ n, f: bytes, rate, loss: Number(values.loss), ...outcome })}\n`)
  }
}

async function measure({ directory, processes }, n, bytes, bitsPerSec, loss) {
  if (loss !== '0') for (let k = 1; k <= n; k++) bed('loss', `h${k}`, loss)
  const addresses = addressesOfHosts()
  const names = Array.from({ length: n }, (_, i) => `h${i + 1}`)
  const run = (k, ...argv) => {
    const child = onHost(k, [process.execPath, here, ...argv.map(String)])
    processes.push({ child })
    return { child, lines: reader(child.stdout) }
  }
  const receivers = names.map((name, i) => run(i + 1, 'receive', name, join(directory, name), n))
  await within(START_LIMIT_MS, 'receivers did not start', Promise.all(receivers.map(({ lines }) => lines.next())))
  touchMemory(directory, n * bytes)
  const machine = machineCpu()
  const sender = run(0, 'send', bytes, names.join())
  const { value: open } = await within(START_LIMIT_MS, 'the sender did not open', sender.lines.next())
  if (JSON.parse(open).address !== addresses.get('h0')) throw new Error('the sender is at another address')
  for (const { child } of receivers) child.stdin.write(`${open}\n`)
  const limitMs = (LIMIT_TIMES * bytes * 8000) / bitsPerSec + START_LIMIT_MS
  const gone = []
  const last = async ({ lines }) => {
    for await (const line of lines) {
      const said = JSON.parse(line)
      if (said.gone === undefined) return said
      gone.push(`${said.gone} ${said.reason}`)
    }
    return { reason: 'died' }
  }
  const [sent, ...ends] = await within(limitMs, 'the session did not end', Promise.all([sender, ...receivers].map(last)))
  const share = machineShare(machine, machineCpu())
  const gigabytes = bytes / 1e9
  const mean = (key) => ends.reduce((sum, end) => sum + (end[key] ?? 0), 0) / n
  return {
    ...{
      seconds: round(sent.seconds),
      ratio: round((sent.seconds * bitsPerSec) / (bytes * 8), 3),
      origin_x: round(sent.sentBytes / bytes, 3),
    },
    ...{ sender_cpu_gb: round(sent.cpu / gigabytes), receiver_cpu_gb: round(mean('cpu') / gigabytes), machine: share },
    ...{ received_x: round(mean('received') / bytes, 3), lost: round(mean('lostPackets')), overrun: round(mean('overrunPackets')) },
    ...{ nacks: sent.nacks, reports: sent.reports, grtt_ms: round(sent.grttMs), stalled_ms: round(sent.stalledMs) },
    ...{ gone, ends: [...new Set(ends.map(({ reason }) => reason))] },
  }
}

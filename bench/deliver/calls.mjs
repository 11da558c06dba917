/**
 * Counts a delivery's function calls per megabyte that a receiver gets. In a delivery of seconds most code runs unoptimised, so the number
 * of calls accounts for a good part of the CPU. It is also the same on a busy machine.
 *
 *   node bench/deliver/calls.mjs N F RATE [--top FUNCTIONS] [--origin]        prints files, then functions, the most called first
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { fileURLToPath } from 'node:url'
import { addressesOfHosts, makeFile, onBed, parseBytes, readyOrder, startAgents } from '../bed.mjs'

/** The threads notice their orders in far less time than this. */
const HEARD_MS = 1000

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { top: { type: 'string', default: '40' }, origin: { type: 'boolean', default: false } },
})
const [count, size, rate] = positionals
if (rate === undefined) {
  process.stderr.write('usage: calls.mjs N F RATE [--top FUNCTIONS] [--origin]; F as 64M, RATE as 50mbit or none\n')
  process.exit(2)
}
const n = Number(count)
const bytes = parseBytes(size)

await onBed([String(n), '--rate', rate], '/dev/shm', async ({ directory, processes: agents }) => {
  const counts = join(directory, 'calls')
  mkdirSync(counts)
  const source = makeFile(join(directory, 'payload.bin'), bytes)
  const preload = join(fileURLToPath(import.meta.url), '../../call-counts.mjs')
  const env = { ...process.env, CALL_COUNTS: counts, NODE_OPTIONS: `--import=${preload}` }
  await startAgents({ n, addresses: addressesOfHosts(), directory, agents, flags: ['no-multicast'], env })
  const order = await readyOrder(source)
  await tell(counts, 'begin')
  await order.go()
  await tell(counts, 'end')
  const [origin, ...receivers] = agents.map(({ child }) => child.pid)
  print(counts, values.origin ? [origin] : receivers)
})

async function tell(counts, word) {
  writeFileSync(join(counts, word), '')
  await new Promise((resolve) => setTimeout(resolve, HEARD_MS))
}

function print(counts, pids) {
  const files = new Map()
  const functions = new Map()
  const megabytes = (pids.length * bytes) / 1e6
  const add = (sums, key, calls) => sums.set(key, (sums.get(key) ?? 0) + calls / megabytes)
  for (const name of readdirSync(counts).filter((file) => pids.includes(Number(file.split('-')[0])))) {
    for (const [url, functionName, calls] of JSON.parse(readFileSync(join(counts, name), 'utf8'))) {
      const file = url.split('/').slice(-2).join('/')
      add(files, 'all', calls)
      add(files, file, calls)
      add(functions, `${functionName}  ${file}`, calls)
    }
  }
  for (const sums of [files, functions]) {
    const most = [...sums].sort((a, b) => b[1] - a[1]).slice(0, Number(values.top))
    process.stdout.write(`${most.map(([key, calls]) => `${calls.toFixed(1).padStart(9)}  ${key}`).join('\n')}\n\n`)
  }
}

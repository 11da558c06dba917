/** Runs on a receiver's host. It polls its agent for the bytes received, and prints them with the time as JSON lines. */
import { request } from 'node:http'
import { credentials } from '../subject.mjs'

const EVERY_MS = 100
const NAMES = { received: 'polycast_swarm_received_bytes_total', multicast: 'polycast_multicast_received_bytes_total' }
const [api] = process.argv.slice(2)

function ask() {
  const asking = request(`${api}/metrics`, { headers: credentials() }, (answer) => {
    let text = ''
    answer.setEncoding('utf8').on('data', (part) => (text += part))
    answer.on('end', () => {
      const figures = Object.entries(NAMES).map(([key, name]) => [key, Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1] ?? 0)])
      process.stdout.write(`${JSON.stringify({ at: Date.now(), ...Object.fromEntries(figures) })}\n`)
      setTimeout(ask, EVERY_MS)
    })
  })
  asking.on('error', () => setTimeout(ask, EVERY_MS))
  asking.end()
}

ask()

/** A source that sends a file at a constant rate, and viewers that note when each byte comes. All hosts share one steady clock. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'

const DATAGRAM_BYTES = 7 * 188
const STEP_MS = 10

/** For each viewer: how many bytes it had at which time. */
const viewers = []
/** The bytes that the viewers compare theirs with, if any. */
let expected
let hasDiffered = false

export function now() {
  return Number(process.hrtime.bigint()) / 1e6
}

/** Begins to send to the agent of this host, or to a UDP port of it. Gives the time of the first byte. */
export function send(file, bytesPerMs, { headers, port, name = 'cam' }) {
  const bytes = readFileSync(file)
  const begunAt = now()
  const outlet = port === undefined ? request(`http://127.0.0.1:7948/v1/streams/${name}`, { method: 'PUT', headers }) : createSocket('udp4')
  outlet.on('error', () => {})
  let sent = 0
  setInterval(() => {
    const due = Math.min(bytes.length, (now() - begunAt) * bytesPerMs)
    const from = sent
    for (; sent + DATAGRAM_BYTES <= due; sent += DATAGRAM_BYTES)
      if (port !== undefined) outlet.send(bytes, sent, DATAGRAM_BYTES, port, '127.0.0.1')
    if (port === undefined) outlet.write(bytes.subarray(from, sent))
  }, STEP_MS)
  return begunAt
}

function note(source, event) {
  const arrivals = [{ at: now(), bytes: 0 }]
  viewers.push(arrivals)
  source.on('error', () => {})
  source.on(event, (part) => {
    const { bytes } = arrivals.at(-1)
    arrivals.push({ at: now(), bytes: bytes + part.length })
    hasDiffered ||= expected?.subarray(bytes, bytes + part.length).equals(part) === false
  })
}

/** Makes the viewers compare their bytes with a file's. */
export function expect(file) {
  expected = readFileSync(file)
}

/** Whether each viewer has got at least so many bytes, and only the expected ones. */
export function haveExpected(bytes) {
  return !hasDiffered && viewers.every((arrivals) => arrivals.at(-1).bytes >= bytes)
}

/** Views from the first byte on, so that a byte's place tells when it was sent. */
export async function view(addresses, name = 'cam') {
  await sleep(1000)
  const answers = await Promise.all(addresses.map((address) => once(get(`http://${address}/live/${name}.ts?from=1h`), 'response')))
  for (const [response] of answers) note(response, 'data')
}

export function viewUdp(port) {
  note(createSocket({ type: 'udp4', recvBufferSize: 1 << 22 }).bind(port, '127.0.0.1'), 'message')
}

/**
 * For each viewer, the 95th percentile of the delay and the longest wait for bytes, ms. Only bytes sent between two times of the stream
 * count.
 */
export function delays(begunAt, bytesPerMs, fromMs, toMs) {
  return viewers.map((arrivals) => {
    const all = []
    for (let ms = fromMs; ms < toMs; ms += STEP_MS)
      all.push((arrivals.find(({ bytes }) => bytes > ms * bytesPerMs)?.at ?? now()) - begunAt - ms)
    const stall = Math.max(...all.slice(1).map((delay, at) => delay + STEP_MS - all[at]))
    return { p95: all.toSorted((a, b) => a - b)[Math.floor(all.length * 0.95)], stall }
  })
}

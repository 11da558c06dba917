/** The situations of this bench. Each runs on a testbed whose agents are ready, and gives its figures by their labels. */
import { once } from 'node:events'
import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { cli, listening, makeFile, onHost, wrongCopies } from '../bed.mjs'
import { PAYLOAD } from '../networks/shapes.mjs'
import { nginxCommand, PORT } from '../wire/servers.mjs'

export const RECEIVERS = 8
export const LINK_MBIT = 20

export const SITUATIONS = {
  'default-leaves-a-share': (place) => besideLongDelivery(place, [], serviceFigures),
  'low-priority-yields': (place) => besideLongDelivery(place, ['--priority', 'low'], serviceFigures),
  'low-priority-alone': lowPriorityAlone,
  'urgent-overtakes': urgentOvertakes,
}

const LINK_BYTES_PER_SEC = (LINK_MBIT * 1e6 * PAYLOAD) / 8
const LONG_BYTES = 96e6
const ALONE_BYTES = 32e6
const URGENT_BYTES = 4e6
/** The long delivery is at full speed after this time. */
const HEAD_START_MS = 6000
const DOWNLOAD_SEC = 12
/** The two receivers that also run the service. */
const [SERVER, CLIENT] = [3, 4]
const CURL_TIMED_OUT = 28

async function lowPriorityAlone(place) {
  const seconds = await timeDelivery(place, 'alone', ALONE_BYTES, 'low')
  return { 'time, × bound': seconds / (ALONE_BYTES / LINK_BYTES_PER_SEC) }
}

async function urgentOvertakes(place) {
  const urgent = (name) => timeDelivery(place, name, URGENT_BYTES, 'high')
  await urgent('warm-up')
  const alone = await urgent('alone')
  const beside = await besideLongDelivery(place, [], () => urgent('beside'))
  return { 'alone, s': alone, 'beside the long delivery, s': beside, 'time, × alone': beside / alone }
}

/** Gives the result of `measure`. Rejects if the long delivery ends first, since the links would then be idle. */
async function besideLongDelivery(place, flags, measure) {
  const ended = send(place, makeFile(join(place.directory, 'long'), LONG_BYTES), flags).then(() => {
    throw new Error('the long delivery ended before the measurement')
  })
  await Promise.race([ended, sleep(HEAD_START_MS)])
  return await Promise.race([ended, measure(place)])
}

async function serviceFigures(place) {
  const { addresses, directory, processes } = place
  const page = join(directory, 'page')
  writeFileSync(page, '')
  truncateSync(page, LONG_BYTES)
  const server = onHost(SERVER, nginxCommand(page, directory, `0.0.0.0:${PORT}`))
  processes.push({ child: server })
  await listening(server, PORT)

  const pings = await outputOf(place, SERVER, ['ping', '-q', '-c', '30', '-i', '0.1', addresses.get(`h${CLIENT}`)])
  const [, meanMs] = /= [\d.]+\/([\d.]+)/.exec(pings)
  const curl = ['curl', '-fsS', '--noproxy', '*', '--max-time', String(DOWNLOAD_SEC), '-o', '/dev/null', '-w', '%{speed_download}']
  const bytesPerSec = await outputOf(place, CLIENT, [...curl, `http://${addresses.get(`h${SERVER}`)}:${PORT}/page`], CURL_TIMED_OUT)
  return { 'download, % of the link': (100 * Number(bytesPerSec)) / LINK_BYTES_PER_SEC, 'round trip, ms': Number(meanMs) }
}

/** The seconds that the command `send` takes for a new file. The copies are compared afterwards. */
async function timeDelivery(place, name, bytes, priority) {
  const source = makeFile(join(place.directory, name), bytes)
  const begunAt = performance.now()
  await send(place, source, ['--priority', priority])
  const seconds = (performance.now() - begunAt) / 1000
  const copies = Array.from({ length: RECEIVERS }, (_, i) => join(place.directory, `h${i + 1}`, 'files', name))
  if ((await wrongCopies(source, copies)).length > 0) throw new Error('wrong bytes')
  return seconds
}

function send(place, source, flags) {
  return outputOf(place, 0, [process.execPath, cli, 'send', source, '--to', 'role=receiver', '--timeout', '100s', ...flags])
}

/** Runs a program on a host without blocking this process. Rejects unless it exits with `expectedCode`. */
async function outputOf({ processes }, k, argv, expectedCode = 0) {
  const child = onHost(k, argv, { stdio: ['ignore', 'pipe', 'pipe'] })
  processes.push({ child })
  const [output, errors, [code, signal]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  if (code !== expectedCode) throw new Error(`${argv.join(' ')} ended with ${code ?? signal}: ${errors || output}`)
  return output
}

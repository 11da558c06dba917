/**
 * The demonstration's job without Polycast: the seed sends one copy to each node, all at once, as parallel scp or wget would.
 *
 * The copies travel over bare TCP, and a directory as a tar stream. Nothing is encrypted, hashed or synced, and the receivers' start is
 * not timed, so the comparison favours the plain copies.
 */
import { spawn } from 'node:child_process'
import { once, setMaxListeners } from 'node:events'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { createServer, type AddressInfo, type Socket } from 'node:net'
import path from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { packTar } from 'modern-tar/fs'

export interface PlainJob {
  /** A file or a directory. */
  readonly source: string
  /** The seed's address. */
  readonly host: string
  /** For each node, the command prefix that runs a program there, and the path of its copy. */
  readonly receivers: readonly { readonly launcher: readonly string[]; readonly dest: string }[]
  /** The seed's own limit for all copies together; 0 is none. */
  readonly bytesPerSec: number
  readonly signal: AbortSignal
  readonly onProgress: (sentBytes: number) => void
}

export interface PlainResult {
  /** From the first byte until the last receiver has written its copy. */
  readonly ms: number
  readonly sentBytes: number
}

const RECEIVER = path.join(import.meta.dirname, 'plain-receiver.js')

/** Sends the copies. Rejects with a receiver's error, or when the signal aborts; no receiver outlives the call. */
export async function copyToEach(job: PlainJob): Promise<PlainResult> {
  const isDirectory = (await stat(job.source)).isDirectory()
  const sockets: Socket[] = []
  const server = createServer().listen(0, job.host)
  const connected = new Promise<void>((resolve) => {
    server.on('connection', (socket) => {
      // A receiver that fails resets its connection, and tells the cause itself.
      socket.on('error', () => undefined)
      if (sockets.push(socket) === job.receivers.length) resolve()
    })
  })
  await once(server, 'listening')
  const ending = new AbortController()
  const signal = AbortSignal.any([job.signal, ending.signal])
  setMaxListeners(0, signal)
  const receiver = [process.execPath, RECEIVER, job.host, String((server.address() as AddressInfo).port), isDirectory ? 'tar' : 'file']
  const received = job.receivers.map(({ launcher, dest }) => runReceiver([...launcher, ...receiver, dest], signal))
  try {
    await Promise.race([connected, ...received])
    const startedAt = performance.now()
    let sentBytes = 0
    const paced = async function* (pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const piece of pieces) {
        job.onProgress((sentBytes += piece.length))
        const waitMs = job.bytesPerSec === 0 ? 0 : startedAt + (1000 * sentBytes) / job.bytesPerSec - performance.now()
        if (waitMs > 0) await sleep(waitMs, undefined, { signal })
        yield piece
      }
    }
    const sent = sockets.map((socket) => pipeline(read(job.source, isDirectory), paced, socket))
    // If a receiver's disk is full, the sender sees only a broken connection. So the receivers' errors go first.
    await Promise.all([...received, Promise.allSettled(sent)])
    await Promise.all(sent)
    return { ms: performance.now() - startedAt, sentBytes }
  } finally {
    ending.abort()
    server.close()
    for (const socket of sockets) socket.destroy()
    await Promise.allSettled(received)
  }
}

/** Symbolic links are left out, because the receiver refuses those that point out of the directory. */
function read(source: string, isDirectory: boolean): Readable {
  return isDirectory ? packTar(source, { filter: (_, stats) => !stats.isSymbolicLink() }) : createReadStream(source)
}

async function runReceiver([command = '', ...args]: readonly string[], signal: AbortSignal): Promise<void> {
  const child = spawn(command, args, { stdio: ['ignore', 'ignore', 'pipe'], signal })
  const [complaint] = await Promise.all([text(child.stderr), once(child, 'close')])
  if (child.exitCode !== 0) throw new Error(`the plain copy ${args.at(-1)} failed: ${complaint.trim() || child.signalCode}`)
}

/**
 * Connects to a name that has several addresses (RFC 8305 §5). Each address is tried shortly after the previous one, or at once when that
 * has failed. The first to answer wins.
 * Earlier attempts go on meanwhile, because an answer over a slow link may take longer than the delay. (Node's own implementation abandons
 * each address but the last after 250 ms.)
 */
import { lookup } from 'node:dns/promises'
import { connect, type Socket } from 'node:net'
import { onAbort, unlessAborted } from '../waiting.ts'
import { systemClock, type Clock } from '../time/clock.ts'

/** An address of the name that is connected to. */
export interface Address {
  readonly address: string
  readonly family: number
}

/** A connection that is being made, or was. */
interface Attempt {
  readonly socket: Socket
  readonly cancelNext: () => void
}

/** How long an address may take until the next one is tried beside it, ms (RFC 8305 §8). */
const HEAD_START_MS = 250

export interface DialOptions {
  /** Gives up and closes everything. */
  readonly signal: AbortSignal
  /** The address to connect from; by default the system chooses. */
  readonly localAddress?: string
  readonly clock?: Clock
  /** Begins to connect to one address; for tests. */
  readonly open?: (address: string, port: number) => Socket
}

/** Resolves a host, and dials its addresses. Rejects like `dial`, or with the error of the lookup. */
export async function dialHost(
  { host, port, localAddress }: { readonly host: string; readonly port: number } & Pick<DialOptions, 'localAddress'>,
  signal: AbortSignal,
): Promise<Socket> {
  // Name resolution cannot be stopped, so only the wait for it ends.
  return dial(await unlessAborted(lookup(host, { all: true }), signal), port, { signal, localAddress })
}

/** Connects to a Unix socket. Rejects like `dial`. */
export function dialPath(path: string, signal: AbortSignal): Promise<Socket> {
  return dial([{ address: path, family: 0 }], 0, { signal, open: () => connect(path) })
}

/** Connects to the first address that answers. Rejects with the first failure when all have failed, or with the signal's reason. */
export function dial(addresses: readonly Address[], port: number, options: DialOptions): Promise<Socket> {
  const { signal, localAddress, clock = systemClock, open = (address) => openSocket(address, port, localAddress) } = options
  const waiting = inTurns(addresses)
  const attempts = new Set<Attempt>()
  let failure: Error | undefined
  return new Promise<Socket>((resolve, reject) => {
    const end = (chosen?: Socket): void => {
      unlisten()
      for (const { socket, cancelNext } of attempts) {
        cancelNext()
        if (socket !== chosen) socket.destroy()
      }
      attempts.clear()
      waiting.length = 0
    }
    const abort = (): void => {
      end()
      reject(signal.reason as Error)
    }
    const next = (): void => {
      const address = waiting.shift()
      if (address === undefined) return
      const socket = open(address.address, port)
      const attempt: Attempt = { socket, cancelNext: clock.schedule(HEAD_START_MS, next) }
      attempts.add(attempt)
      socket.once('connect', () => {
        if (!attempts.has(attempt)) return
        socket.removeAllListeners('error')
        end(socket)
        resolve(socket)
      })
      socket.on('error', (error) => {
        if (!attempts.delete(attempt)) return
        attempt.cancelNext()
        failure ??= error
        if (waiting.length > 0) next()
        else if (attempts.size === 0) {
          end()
          reject(failure)
        }
      })
    }
    if (signal.aborted) return reject(signal.reason as Error)
    const unlisten = onAbort(signal, abort)
    next()
  })
}

function openSocket(host: string, port: number, localAddress: string | undefined): Socket {
  return connect({ host, port, noDelay: true, keepAlive: true, ...(localAddress !== undefined && { localAddress }) })
}

/** Interleaves the address families, starting with that of the first address (RFC 8305 §4). So a broken family costs only one attempt. */
function inTurns(addresses: readonly Address[]): Address[] {
  const first = addresses.filter(({ family }) => family === addresses[0]?.family)
  const second = addresses.filter(({ family }) => family !== addresses[0]?.family)
  return first.flatMap((address, index) => [address, ...second.slice(index, index + 1)]).concat(second.slice(first.length))
}

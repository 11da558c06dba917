/**
 * Splices: a seed joins two connections, so that an outbound member gets a link to a member that it cannot dial
 * (docs/specs/22-outbound.md §5). The two members run their own TLS inside, so the seed sees none of their bytes.
 *
 *   request = u16 length, JSON { to } or { token }      `to` names a member; `token` answers the seed's call for the second leg
 *   answer  = u16 length, JSON { error? }               only after `to`
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { parseJson } from '../../../../core/lib/unknown-values.ts'
import { readExactly } from './read-exactly.ts'
import { parseAddress } from '../../../../system/network/addresses.ts'
import { explainError } from '../../../../system/errno.ts'
import { unlessAborted } from '../../../../system/waiting.ts'
import type { Sealed } from '../links/link-seal.ts'
import type { OutboundParts } from './outbound-parts.ts'

/** The most splices of a seed. Further ones are refused. */
const MAX_SPLICES = 4096
/** The timeout for reading a request, for opening the second leg, and for sending a leg's last bytes. */
const OPEN_MS = 15_000
const MAX_ERROR_CHARACTERS = 1000

type Words = Partial<Record<'to' | 'token' | 'error', unknown>>

/** The member's side: asks the seed at the other end of `leg` for a connection with a member. Rejects with the seed's reason. */
export async function requestSplice({ socket, peer }: Sealed, to: string, signal: AbortSignal): Promise<Socket> {
  say(socket, { to })
  const { error } = await hear(socket, signal)
  if (error === undefined) return socket
  socket.destroy()
  throw new Error(`through ${peer.identity.name}: ${typeof error === 'string' ? error : 'it refuses'}`)
}

/** The called member's side: offers `leg` as the second leg of a splice. */
export function offerLeg({ socket }: Sealed, token: string): Socket {
  say(socket, { token })
  return socket
}

/** The seed's side: it answers requests for splices, and joins their legs. */
export class Splices {
  readonly #parts: OutboundParts
  readonly #askForLeg: (member: string, token: string, signal: AbortSignal) => Promise<unknown>
  readonly #legs: Set<Socket> = new Set()
  /** The second legs that are expected, by their tokens. */
  readonly #expected: Map<string, { readonly member: string; readonly resolve: (leg: Socket) => void }> = new Map()

  constructor(parts: OutboundParts, askForLeg: (member: string, token: string, signal: AbortSignal) => Promise<unknown>) {
    this.#parts = parts
    this.#askForLeg = askForLeg
  }

  get isBusy(): boolean {
    return this.#legs.size > 0
  }

  /** Serves a connection that a member has opened for a splice. Never rejects. */
  async serve({ socket, peer }: Sealed): Promise<void> {
    const signal = AbortSignal.timeout(OPEN_MS)
    this.#legs.add(socket.once('close', () => this.#legs.delete(socket)))
    try {
      const { to, token } = await hear(socket, signal)
      const expected = typeof token === 'string' ? this.#expected.get(token) : undefined
      if (expected?.member === peer.identity.name) return expected.resolve(socket)
      if (typeof to !== 'string') return void socket.destroy()
      if (this.#legs.size > MAX_SPLICES) throw new Error(`it has ${MAX_SPLICES} splices, which is its limit`)
      const other = to === this.#parts.name ? undefined : await this.#connect(to, signal)
      say(socket, {})
      if (other === undefined) this.#parts.links.accept(socket)
      else joinLegs(socket, other)
    } catch (error) {
      say(socket, { error: explainError(error).slice(0, MAX_ERROR_CHARACTERS) })
      socket.destroySoon()
    }
  }

  close(): void {
    for (const leg of this.#legs) leg.destroy()
  }

  /** Only members are dialled, so no member can make this seed connect anywhere else. */
  async #connect(member: string, signal: AbortSignal): Promise<Socket> {
    const place = this.#parts.places.byName(member)
    const target = place && parseAddress(place.address, 0)
    if (target === undefined) throw new Error(`it knows no member ${member}`)
    if (place!.outbound === undefined) {
      const socket = connect({ ...target, noDelay: true })
      await once(socket, 'connect', { signal }).catch((error: Error) => Promise.reject(socket.destroy() && error))
      return socket
    }
    const token = randomBytes(16).toString('hex')
    const leg = new Promise<Socket>((resolve) => this.#expected.set(token, { member, resolve }))
    try {
      await this.#askForLeg(member, token, signal)
      return await unlessAborted(leg, signal)
    } catch (error) {
      void leg.then((late) => late.destroy())
      throw error
    } finally {
      this.#expected.delete(token)
    }
  }
}

/**
 * Pipes two legs into each other. When one ends, the other is closed after its last bytes.
 * This avoids `pipeline`, which would add so many listeners that Node warns of a leak.
 */
function joinLegs(first: Socket, second: Socket): void {
  for (const [from, to] of [
    [first, second],
    [second, first],
  ] as const) {
    // Each member notices by itself that its connection has ended.
    from.on('error', () => undefined).pipe(to)
    const end = (): void => {
      to.setTimeout(OPEN_MS, () => to.destroy()).destroySoon()
    }
    if (from.destroyed) end()
    else from.once('close', end)
  }
}

function say(socket: Socket, words: Words): void {
  const text = Buffer.from(JSON.stringify(words))
  socket.write(Buffer.concat([Buffer.of(text.length >> 8, text.length & 0xff), text]))
}

async function hear(socket: Socket, signal: AbortSignal): Promise<Words> {
  const length = (await readExactly(socket, 2, signal)).readUInt16BE()
  return Object(parseJson((await readExactly(socket, Math.max(1, length), signal)).toString())) as Words
}

/**
 * Tracks the address that this node advertises if the agent listens on all addresses and none is configured. address-choice.ts chooses one
 * of the machine's addresses, and another one when the first is gone.
 */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIP } from 'node:net'
import type { LogFunction } from '../../monitoring/coded-log.ts'
import { chooseAddress, type AddressChoice } from '../../../system/network/address-choice.ts'
import { isLoopback, isUnspecified } from '../../../system/network/addresses.ts'
import { isShared } from '../../../system/network/interface-rank.ts'
import { followInterfaces } from '../../../system/network/interface-watch.ts'
import { listAddresses, readDefaultInterface, type InterfaceAddress } from '../../../system/network/interfaces.ts'

export interface OwnAddressOptions {
  readonly bind: string
  /** The configured address; undefined if the agent has to find one. */
  readonly given: string | undefined
  readonly members: () => readonly string[]
  /** This machine's source addresses towards the members that are known at the start. */
  readonly sources?: readonly string[]
  /** Called when the advertised address changes. */
  readonly onChange: (address: string) => void
  readonly log: LogFunction
  /** Replacements for the machine's own functions, for tests. */
  readonly list?: () => readonly InterfaceAddress[]
  readonly defaultInterface?: () => string | undefined
  readonly follow?: (onChange: () => void) => () => void
}

/** The source address that the routes choose for packets to `address`; undefined without a route. Sends nothing. */
export async function sourceTowards(address: string): Promise<string | undefined> {
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4')
  try {
    const connected = once(socket, 'connect')
    socket.connect(DISCARD_PORT, address)
    await connected
    return socket.address().address.replace(/%.*$/, '')
  } catch {
    return undefined // no route, or no such family
  } finally {
    socket.close()
  }
}

const DISCARD_PORT = 9

/** The choice is checked this often even if no address changes, because the default route and the members may change. */
const LOOK_MS = 5000

/** Follows the addresses of this machine. */
export class OwnAddress {
  readonly #options: OwnAddressOptions
  readonly #list: () => readonly InterfaceAddress[]
  readonly #defaultInterface: () => string | undefined
  readonly #follow: (onChange: () => void) => () => void
  #sources: readonly string[]
  #choice: AddressChoice | undefined
  /** Whether other machines may have the advertised address too. */
  #isShared = false
  #isMissing = false
  #timer: NodeJS.Timeout | undefined
  #unfollow: (() => void) | undefined

  constructor(options: OwnAddressOptions) {
    const { bind, given, sources = [], list = listAddresses, defaultInterface = readDefaultInterface, follow = followInterfaces } = options
    this.#options = options
    this.#list = list
    this.#defaultInterface = defaultInterface
    this.#follow = follow
    this.#sources = sources
    const address = given ?? (isUnspecified(bind) ? undefined : bind)
    this.#choice = address === undefined ? undefined : { address, isGuess: false }
    // This is no error, because a proxy or NAT64 may forward from one family to the other.
    if (given !== undefined && isIP(given) === 6 && isIP(bind) === 4)
      options.log('warn', 'this node advertises an IPv6 address, and listens only on IPv4; set bind to ::', {
        logCode: 'address-family-differs',
        bind,
        advertise: given,
      })
    if (this.#isFollowing) this.look()
    if (this.#choice === undefined) {
      options.log('warn', 'this machine has no address yet that others could reach; the agent waits for one before it joins anybody', {
        logCode: 'address-missing',
        has: this.#here().join(' '),
        else: this.#hasOnlyIpv6 ? 'with --bind :: it would listen on IPv6 too' : 'the option advertise names one',
      })
    }
  }

  /** The advertised address; undefined while there is none. */
  get address(): string | undefined {
    return this.#choice?.address
  }

  /** Whether the route to a member could still change or confirm the address. */
  get isUnsure(): boolean {
    return this.#isFollowing && this.#choice?.isGuess !== false
  }

  /** Starts watching for changes. A loopback address is always there. */
  start(): void {
    if (this.#options.given !== undefined || isLoopback(this.#options.bind)) return
    this.#unfollow = this.#follow(() => this.look())
    if (!this.#isFollowing) return
    // A confirmed address of this machine alone changes only with the interfaces. Any other depends on the members and the routes too.
    this.#timer = setInterval(() => {
      if (this.isUnsure || this.#isShared) this.look()
    }, LOOK_MS)
    this.#timer.unref()
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#unfollow?.()
  }

  look(): void {
    const { bind, members } = this.#options
    if (!this.#isFollowing) return this.#lookForBound()
    const current = this.#choice
    const wish = { bind, current, members: members(), sources: this.#sources, defaultInterface: this.#defaultInterface() }
    const choice = chooseAddress(this.#list(), wish)
    // Without any address, the last one stays. It may come back, and no member can be reached now anyway.
    if (choice === undefined) return
    // Members have reached the lost address before, so it is preferred when it returns.
    if (current?.isGuess === false && choice.isGuess) this.#sources = [current.address]
    this.#take(choice)
  }

  /** Notes that packets to a member leave from `source`. Members can reach that address, so it confirms or replaces a guess. */
  met(source: string): void {
    if (!this.isUnsure) return
    const choice = chooseAddress(this.#list(), { bind: this.#options.bind, current: undefined, members: [], sources: [source] })
    if (choice?.address === source) this.#take(choice)
  }

  #take(choice: AddressChoice): void {
    const { onChange, log } = this.#options
    const before = this.#choice?.address
    this.#choice = choice
    const { address } = choice
    this.#isShared = this.#list().some((one) => one.address === address && isShared(one))
    if (address === before || this.#unfollow === undefined) return
    log('info', 'this node is to be reached at another address', { address, before: before ?? 'none' })
    onChange(address)
  }

  get #hasOnlyIpv6(): boolean {
    const { bind } = this.#options
    return isIP(bind) === 4 && chooseAddress(this.#list(), { bind: '::', current: undefined, members: [], sources: [] }) !== undefined
  }

  get #isFollowing(): boolean {
    return this.#options.given === undefined && isUnspecified(this.#options.bind)
  }

  /** Warns when the bound address disappears. Sockets cannot move, so nothing more can be done. */
  #lookForBound(): void {
    const { bind, log } = this.#options
    const isMissing = !bind.startsWith('127.') && !this.#here().includes(bind)
    if (isMissing && !this.#isMissing) {
      log('warn', 'the address that this agent is bound to is gone from this machine; with --bind 0.0.0.0 it would follow the new one', {
        logCode: 'address-gone',
        bind,
        has: this.#here().join(' '),
      })
    }
    this.#isMissing = isMissing
  }

  #here(): string[] {
    return this.#list().map(({ address }) => address)
  }
}

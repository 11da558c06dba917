/**
 * Chooses the address that setup gives to engines (docs/specs/12-images.md §7). The program at that address decides which image a tag
 * stands for, and gets pull secrets. So setup takes a port that only privileged programs can take, and refuses one that another program
 * holds.
 */
import { readFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { MIRROR_PORT, PRIVILEGED_MIRROR_PORT, TUNNEL_REFUSAL } from '../core/lib/mirror/mirror-ports.ts'
import type { EngineRecord } from './change-record.ts'
import { parseMirror, type Mirror } from './image-names.ts'
import type { Machine } from './machine.ts'
import { EngineFailure } from './setup-failure.ts'

export const PRIVILEGED_MIRROR: string = `127.0.0.1:${PRIVILEGED_MIRROR_PORT}`
export const UNPRIVILEGED_MIRROR: string = `127.0.0.1:${MIRROR_PORT}`

/** The program that listens at an address. */
export type Holder = 'nobody' | 'agent' | 'other'

const ANSWER_MS = 5000
const MAX_ANSWER_CHARACTERS = 4096
const FIRST_UNPRIVILEGED_PORT = '/proc/sys/net/ipv4/ip_unprivileged_port_start'

/**
 * `given` is `--mirror`, and `earlier` is the last setup. A port that any user can take must have been named by the operator, now or then.
 * `firstOpenPort` is the lowest such port. Errors: mirror-port-taken, mirror-port-open.
 */
export async function chooseMirror(
  given: string | undefined,
  earlier: Pick<EngineRecord, 'mirror' | 'isMirrorNamed'> | undefined,
  firstOpenPort: number,
  look: typeof holderOf = holderOf,
): Promise<string> {
  const unlessTaken = async (address: string): Promise<Holder> => {
    const holder = await look(parseMirror(address))
    if (holder === 'other') throw new EngineFailure({ code: 'mirror-port-taken', params: { address } })
    return holder
  }
  const isMovable = given === undefined && (earlier === undefined || earlier.mirror === UNPRIVILEGED_MIRROR)
  const isMoved = isMovable && (await look(parseMirror(PRIVILEGED_MIRROR))) === 'agent'
  let address = isMoved ? PRIVILEGED_MIRROR : (given ?? earlier?.mirror ?? PRIVILEGED_MIRROR)
  if (!isMoved) await unlessTaken(address)
  // An agent without the privilege has only the other port.
  if (isMovable && !isMoved && (await unlessTaken(UNPRIVILEGED_MIRROR)) === 'agent') address = UNPRIVILEGED_MIRROR
  // Setup itself has never chosen any other address than these two.
  const isNamed = given !== undefined || earlier?.isMirrorNamed === true || ![PRIVILEGED_MIRROR, UNPRIVILEGED_MIRROR].includes(address)
  if (isNamed || portOf(parseMirror(address)) < firstOpenPort) return address
  const hint =
    firstOpenPort <= PRIVILEGED_MIRROR_PORT
      ? `Raise net.ipv4.ip_unprivileged_port_start from ${firstOpenPort} to above ${PRIVILEGED_MIRROR_PORT}, and repeat the setup.`
      : `Run the agent as the service or as root, which gives it port ${PRIVILEGED_MIRROR_PORT}, and repeat the setup.`
  throw new EngineFailure({ code: 'mirror-port-open', params: { address, hint } })
}

/** The lowest port at which any user of a machine may listen. The kernel of a machine that is only mounted here cannot be asked. */
export async function firstOpenPortOf({ root }: Machine): Promise<number> {
  const setting = root === '/' ? await readFile(FIRST_UNPRIVILEGED_PORT, 'utf8').catch(() => undefined) : undefined
  // Systems without this setting reserve the ports below 1024.
  return Number(setting ?? 1024)
}

/** Asks the program at an address what it is. This finds mistakes; a program that lies is found by `polycast image check`. */
export function holderOf(mirror: Mirror): Promise<Holder> {
  return new Promise((resolve) => {
    let holder: Holder = 'nobody'
    let answer = ''
    const host = new URL(mirror.url).hostname.replace(/^\[|\]$/g, '')
    const socket = connect({ host, port: portOf(mirror), signal: AbortSignal.timeout(ANSWER_MS) }, () => {
      holder = 'other'
      socket.write('CONNECT mirror.invalid:443 HTTP/1.1\r\nhost: mirror.invalid:443\r\nconnection: close\r\n\r\n')
    })
    socket.setEncoding('latin1').on('data', (text: string) => {
      answer += text
      if (answer.includes(TUNNEL_REFUSAL)) holder = 'agent'
      if (holder === 'agent' || answer.length > MAX_ANSWER_CHARACTERS) socket.destroy()
    })
    socket.on('error', () => undefined) // `holder` tells how far the connection got
    socket.on('close', () => resolve(holder))
  })
}

/** A warning if engines are sent to the privileged port, while the agent has only the other one; otherwise undefined. */
export async function warningAbout(address: string, look: typeof holderOf = holderOf): Promise<string | undefined> {
  if (address !== PRIVILEGED_MIRROR || (await look(parseMirror(address))) !== 'nobody') return undefined
  if ((await look(parseMirror(UNPRIVILEGED_MIRROR))) !== 'agent') return undefined
  return (
    `The agent listens only at ${UNPRIVILEGED_MIRROR}, so pulls do not use the mirror. Run the agent as the service or as root, ` +
    `or use that port: sudo polycast image setup --mirror ${UNPRIVILEGED_MIRROR}`
  )
}

export function portOf({ address }: Mirror): number {
  return Number(address.slice(address.lastIndexOf(':') + 1))
}

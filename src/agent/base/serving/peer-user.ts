/** Finds the user of the program at the other end of a TCP connection within this machine, in Linux's tables of sockets (proc_net(5)). */
import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { endianness } from 'node:os'
import { ipBytes } from '../ip-bytes.ts'

type Ends = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>

/** The kernel shows a socket that its program has closed as root's, so only this state counts. */
const ESTABLISHED = '01'
const LISTENING = '0A'

/** The users of this machine's sockets at one moment. Each method returns a user id, or undefined if there is no such socket. */
export interface SocketUsers {
  /** The user of the socket whose own end is the peer's. */
  readonly ofPeer: (socket: Ends) => number | undefined
  readonly ofListener: (address: string, port: number) => number | undefined
}

/** Whether the peer runs as root or as this process's user, and so can read the same files. False where that cannot be found out. */
export async function hasOwnRights(socket: Ends): Promise<boolean> {
  const uid = (await readSocketUsers()).ofPeer(socket)
  return uid !== undefined && (uid === 0 || uid === process.getuid?.())
}

export async function readSocketUsers(): Promise<SocketUsers> {
  // A table is missing on other systems, and without IPv6.
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(() => '')))
  return socketUsersIn(tables.join('\n'))
}

/** As `readSocketUsers`, for IPv4 sockets alone. A long table takes hundreds of reads, and here none of them waits for the event loop. */
export function readSocketUsersSync(): SocketUsers {
  try {
    return socketUsersIn(readFileSync('/proc/net/tcp', 'latin1'))
  } catch {
    return socketUsersIn('') // The table is missing on other systems.
  }
}

export function socketUsersIn(table: string): SocketUsers {
  const users = new Map<string, number>()
  for (const line of table.split('\n')) {
    const [, from = '', to = '', state, , , , uid] = line.trim().split(/\s+/)
    if (state === ESTABLISHED || state === LISTENING) users.set(state === LISTENING ? from : `${from} ${to}`, Number(uid))
  }
  const firstOf = (keys: readonly string[]): number | undefined => keys.map((key) => users.get(key)).find((uid) => uid !== undefined)
  return {
    ofPeer: ({ remoteAddress, remotePort, localAddress, localPort }) =>
      firstOf(formsOf(remoteAddress, remotePort).flatMap((theirs) => formsOf(localAddress, localPort).map((ours) => `${theirs} ${ours}`))),
    ofListener: (address, port) => firstOf(formsOf(address, port)),
  }
}

/** An address and port as the tables write them. An IPv4 address also appears mapped into IPv6. */
function formsOf(address = '', port = 0): string[] {
  const plain = address.replace(/^::ffff:(?=\d+\.)/i, '').replace(/%.*/, '')
  const bytes = ipBytes(plain)
  if (bytes === undefined) return []
  const forms = bytes.length === 4 ? [bytes, Buffer.concat([Buffer.alloc(10), Buffer.of(255, 255), bytes])] : [bytes]
  return forms.map((form) => {
    const words = endianness() === 'LE' ? Buffer.from(form).swap32() : Buffer.from(form)
    return `${words.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase()
  })
}

/** Finds the user of the program at the other end of a TCP connection within this machine, in Linux's tables of sockets (proc_net(5)). */
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { endianness } from 'node:os'
import { ipBytes } from '../ip-bytes.ts'

type Ends = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'localPort'>

/** The kernel shows a socket that its program has closed as root's, so only this state counts. */
const ESTABLISHED = '01'

/** Whether the peer runs as root or as this process's user, and so can read the same files. False where that cannot be found out. */
export async function hasOwnRights(socket: Ends): Promise<boolean> {
  // A table is missing on other systems, and without IPv6.
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(() => '')))
  const uid = peerUserIn(tables.join('\n'), socket)
  return uid !== undefined && (uid === 0 || uid === process.getuid?.())
}

/** The user id of the socket whose own end is the peer's. */
export function peerUserIn(table: string, { remoteAddress, remotePort, localAddress, localPort }: Ends): number | undefined {
  const [theirs, ours] = [formsOf(remoteAddress, remotePort), formsOf(localAddress, localPort)]
  for (const line of table.split('\n')) {
    const [, from = '', to = '', state, , , , uid] = line.trim().split(/\s+/)
    if (state === ESTABLISHED && theirs.includes(from) && ours.includes(to)) return Number(uid)
  }
  return undefined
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

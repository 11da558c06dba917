/** A small FTP server for tests, which misbehaves on request. It logs everybody into the folder `/home`. */
import { once } from 'node:events'
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import path from 'node:path'
import tls from 'node:tls'
import { CERTIFICATE, PRIVATE_KEY } from '../../testing/certificate.ts'

/** Answers a command in place of the server. Undefined leaves it to the server, and an empty text sends nothing. */
export type Reply = (argument: string, control: Socket) => string | undefined

/** The fault of one transfer. */
export interface Fault {
  /** The byte of the file before which the data stops. */
  readonly at?: number
  /** The data connection stays open and silent. */
  readonly stalls?: boolean
  /** Replaces 226. An empty text sends nothing. */
  readonly says?: string
  /** The control connection is closed at the end. */
  readonly hangsUp?: boolean
  /** Runs before the data connection is closed. */
  readonly meanwhile?: () => void
  /** Runs once the client has closed the data connection too. */
  readonly afterwards?: () => void
}

interface Client {
  control: Socket
  folder: string
  offset: number
  isProtected: boolean
  data?: Promise<Socket>
}

const LONG_AGO = '20200102030405'

export class FtpServer {
  /** All commands, with one character for each byte. */
  readonly commands: string[] = []
  /** The first byte of each transfer. */
  readonly offsets: number[] = []
  /** By the verb. `HELLO` stands for the greeting. */
  readonly replies: Record<string, Reply | string> = {}
  /** One for each of the next transfers. */
  readonly faults: Fault[] = []
  /** The address that PASV names. */
  passiveAddress = '127,0,0,1'
  readonly #files = new Map<string, { readonly bytes: Uint8Array; readonly modified: string }>()
  readonly #host: string
  readonly #server: Server
  readonly #tls: tls.Server
  readonly #listeners: Server[] = []
  readonly #sockets = new Set<Socket>()
  /** By the two ports of the connection. */
  readonly #handshakes = new Map<string, (socket: tls.TLSSocket) => void>()

  private constructor(host: string, isImplicit: boolean, maxVersion: tls.SecureVersion) {
    this.#host = host
    this.#tls = tls.createServer({ cert: CERTIFICATE, key: PRIVATE_KEY, maxVersion, ALPNProtocols: ['ftp'] }, (socket) =>
      this.#handshakes.get(portsOf(socket))?.(socket.on('error', () => undefined)),
    )
    this.#server = createServer({ noDelay: true }, async (plain) => {
      this.#keep(plain)
      const client = { control: isImplicit ? await this.#secure(plain) : plain, folder: '/home', offset: 0, isProtected: false }
      this.#listen(client)
      void this.#answer(client, 'HELLO', '')
    })
  }

  static async start(options: { host?: string; isImplicit?: boolean; maxVersion?: tls.SecureVersion } = {}): Promise<FtpServer> {
    const { host = '127.0.0.1', isImplicit = false, maxVersion = 'TLSv1.3' } = options
    const server = new FtpServer(host, isImplicit, maxVersion)
    await once(server.#server.listen(0, host), 'listening')
    return server
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  url(file: string, scheme: string = 'ftp'): URL {
    return new URL(`${scheme}://${this.#host.includes(':') ? `[${this.#host}]` : this.#host}:${this.port}/${file}`)
  }

  /** Undefined removes the file. */
  put(file: string, bytes: Uint8Array | undefined, modified: string = LONG_AGO): void {
    const key = path.posix.resolve('/home', Buffer.from(file).toString('latin1'))
    if (bytes === undefined) this.#files.delete(key)
    else this.#files.set(key, { bytes, modified })
  }

  /** Resolves when no client is connected any more. */
  async deserted(): Promise<void> {
    await Promise.all([...this.#sockets].map((socket) => new Promise((resolve) => socket.once('close', resolve))))
  }

  close(): Promise<void> {
    for (const server of [this.#server, ...this.#listeners]) server.close()
    for (const socket of this.#sockets) socket.destroy()
    return this.deserted()
  }

  #keep(socket: Socket): Socket {
    this.#sockets.add(socket)
    return socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket))
  }

  #secure(plain: Socket): Promise<tls.TLSSocket> {
    return new Promise((resolve) => {
      this.#handshakes.set(portsOf(plain), resolve)
      this.#tls.emit('connection', plain)
    })
  }

  #listen(client: Client): void {
    let rest = ''
    client.control.on('data', (chunk: Buffer) => {
      const lines = (rest + chunk.toString('latin1')).split('\r\n')
      rest = lines.pop()!
      for (const line of lines) {
        const [, verb, argument = ''] = /^([A-Z]{3,4})(?: (.*))?$/s.exec(line) ?? []
        if (verb === undefined || verb === 'QUIT') continue
        this.commands.push(line)
        void this.#answer(client, verb, argument)
      }
    })
  }

  async #answer(client: Client, verb: string, argument: string): Promise<void> {
    const own = this.replies[verb]
    const reply = (typeof own === 'function' ? own(argument, client.control) : own) ?? (await this.#run(client, verb, argument))
    if (reply !== '') client.control.write(`${reply}\r\n`, 'latin1')
  }

  async #run(client: Client, verb: string, argument: string): Promise<string> {
    const target = path.posix.resolve(client.folder, argument)
    const file = this.#files.get(target)
    if (file === undefined && ['SIZE', 'MDTM', 'RETR'].includes(verb)) return '550 No such file.'
    switch (verb) {
      case 'HELLO':
        return '220 Ready'
      case 'AUTH':
        client.control.removeAllListeners('data').write('234 Go on\r\n')
        client.control = await this.#secure(client.control)
        this.#listen(client)
        return ''
      case 'USER':
        return '331 Password?'
      case 'PASS':
        return '230 Welcome'
      case 'PROT':
        client.isProtected = argument === 'P'
        return '200 OK'
      case 'CWD':
        if (![...this.#files.keys()].some((one) => one.startsWith(path.posix.join(target, '/')))) return '550 No such folder.'
        client.folder = target
        return '250 OK'
      case 'SIZE':
        return `213 ${file!.bytes.length}`
      case 'MDTM':
        return `213 ${file!.modified}`
      case 'EPSV':
        return `229 Passive (|||${await this.#passive(client)}|)`
      case 'PASV':
        return this.#passive(client).then((port) => `227 Passive (${this.passiveAddress},${port >> 8},${port & 255})`)
      case 'REST':
        client.offset = Number(argument)
        return '350 Go on'
      case 'RETR':
        return this.#send(client, file!.bytes)
      default:
        return '200 OK'
    }
  }

  async #passive(client: Client): Promise<number> {
    const listener = createServer()
    this.#listeners.push(listener)
    client.data = new Promise((resolve) => listener.on('connection', (socket) => resolve(this.#keep(socket))))
    await once(listener.listen(0, this.#host), 'listening')
    return (listener.address() as AddressInfo).port
  }

  /** Like vsftpd, it begins the handshake after its 150, and refuses a session that is not resumed. */
  async #send({ control, offset, isProtected, data: accepted }: Client, bytes: Uint8Array): Promise<string> {
    const { at, stalls, says = '226 Done', hangsUp, meanwhile, afterwards } = this.faults.shift() ?? {}
    this.offsets.push(offset)
    control.write('150 Here it comes\r\n')
    const data = isProtected ? await this.#secure(await accepted!) : await accepted!
    if (data instanceof tls.TLSSocket && !data.isSessionReused()) {
      data.end()
      return '522 Session reuse required'
    }
    await new Promise((resolve) => data.resume().write(bytes.subarray(offset, at), resolve))
    if (stalls === true) return ''
    meanwhile?.()
    data.end().once('close', () => afterwards?.())
    if (hangsUp !== true) return says
    control.end(says === '' ? '' : `${says}\r\n`)
    return ''
  }
}

function portsOf({ localPort, remotePort }: Socket): string {
  return `${localPort} ${remotePort}`
}

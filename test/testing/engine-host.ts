/**
 * A machine with container engines, for tests that set them up. It runs this machine's programs in namespaces of their own. It has the
 * configuration that the packages install, an empty /var/lib, /run and /root, and only a loopback network. All changes vanish with it, and
 * all its processes end with the test.
 *
 * Its registries are processes of docker-registry with the same images. One has the names of public registries, and one stands in for the
 * agent's mirror.
 */
import { execFile, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { tarOf } from '#src/core/differences/testing/tar-fixture.js'
import { MAIN, PATIENCE_MS, sha256, until, type CliResult } from './cluster.ts'

const PUBLIC = ['registry-1.docker.io', 'ghcr.io']
/** The setting that gives a registry the certificate of these names. */
export const TLS = 'tls: {certificate: /root/certificate.pem, key: /root/key.pem}'
const ENVIRONMENT = { PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root', LANG: 'C.UTF-8' }

/** Makes the machine, with `$1` as the place for its changes. It ends when its input is closed. */
const MACHINE = `set -e
mount -t tmpfs tmpfs "$1"
mkdir "$1/etc" "$1/work"
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/etc,workdir=$1/work" /etc
for folder in /run /var/lib /root; do mount -t tmpfs -o size=4g tmpfs $folder; done
ip link set lo up
echo "127.0.0.1 localhost ${PUBLIC.join(' ')}" > /etc/hosts
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=registries \\
  -addext "subjectAltName=${PUBLIC.map((name) => `DNS:${name}`).join()}" -keyout /root/key.pem -out /root/certificate.pem 2> /dev/null
cat /root/certificate.pem >> /etc/ssl/certs/ca-certificates.crt
echo ready
exec cat`

/** Programs that go on, by the names that tests give them, with the lines that they have written. */
type Daemons = Map<string, { readonly lines: string[]; readonly ended: Promise<unknown> }>

/** A user of a registry. */
export interface Login {
  readonly user: string
  readonly password: string
}

export class EngineHost {
  /** The first process of the machine, as this one numbers it. */
  readonly #pid: string
  readonly #daemons: Daemons

  private constructor(pid: string, daemons: Daemons) {
    this.#pid = pid
    this.#daemons = daemons
  }

  /** Undefined where there can be none; the test is skipped then, and says why. */
  static async open(t: TestContext, ...programs: readonly string[]): Promise<EngineHost | undefined> {
    const folders = ENVIRONMENT.PATH.split(':')
    const missing = ['unshare', 'nsenter', 'ip', 'openssl', 'docker-registry', ...programs].filter(
      (name) => !folders.some((folder) => existsSync(path.join(folder, name))),
    )
    const skip = (why: string): undefined => t.skip(`NOT TESTED: ${why}`) as undefined
    if (process.getuid?.() !== 0) return skip('needs root')
    if (missing.length > 0) return skip(`${missing.join(', ')} missing; its tier installs them on Debian as root, in containers`)
    const directory = await mkdtemp(path.join(tmpdir(), 'polycast-engine-host-'))
    const flags = ['--mount', '--propagation=private', '--net', '--pid', '--fork', '--mount-proc', '--kill-child']
    const first = spawn('unshare', [...flags, 'sh', '-c', MACHINE, 'sh', directory], { stdio: 'pipe' })
    const ended = new Promise((resolve) => first.once('exit', resolve))
    const daemons: Daemons = new Map()
    t.after(async () => {
      // The system ends all processes of the machine with its first one.
      first.stdin.end()
      await Promise.all([ended, ...[...daemons.values()].map((daemon) => daemon.ended)])
      await rm(directory, { recursive: true, force: true })
    })
    const said: string[] = []
    first.stderr.on('data', (text: Buffer) => said.push(text.toString()))
    const isReady = await new Promise<boolean>((resolve) => {
      createInterface({ input: first.stdout }).once('line', () => resolve(true))
      void ended.then(() => resolve(false))
    })
    if (!isReady) return skip(`there can be no machine in namespaces here: ${said.join('').trim()}`)
    const host = new EngineHost((await readFile(`/proc/${first.pid}/task/${first.pid}/children`, 'utf8')).trim(), daemons)
    await host.startRegistry('registry', '127.0.0.1:443', TLS)
    return host
  }

  /** A path of the machine, as this process opens it. */
  at(file: string): string {
    return `/proc/${this.#pid}/root${file}`
  }

  /** Runs a program to its end. */
  run(program: string, ...args: readonly string[]): Promise<CliResult> {
    return new Promise((resolve) => {
      const options = { env: ENVIRONMENT, timeout: PATIENCE_MS, maxBuffer: 64 * 1024 * 1024 }
      const child = execFile('nsenter', [...this.#into(), program, ...args], options, (_error, stdout, stderr) =>
        resolve({ code: child.exitCode, signal: child.signalCode, stdout, stderr }),
      )
    })
  }

  /** Runs `polycast image`. */
  image(...args: readonly string[]): Promise<CliResult> {
    return this.run(process.execPath, MAIN, 'image', ...args)
  }

  /** Starts a program that goes on until `stop`, and waits until it says that it is there. */
  async start(name: string, sign: string, program: string, ...args: readonly string[]): Promise<void> {
    const script = `echo $$ > /run/${name}.test-pid; exec "$@"`
    const child = spawn('nsenter', [...this.#into(), 'sh', '-c', script, 'sh', program, ...args], {
      env: ENVIRONMENT,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const lines: string[] = []
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', (line) => lines.push(line))
    this.#daemons.set(name, { lines, ended: new Promise((resolve) => child.once('exit', resolve)) })
    await until(`${name} is there`, () => this.said(name).includes(sign))
  }

  async stop(name: string): Promise<void> {
    await this.run('sh', '-c', `kill $(cat /run/${name}.test-pid)`)
    await this.#daemons.get(name)?.ended
  }

  /** The output of a program so far. */
  said(name: string): string {
    return this.#daemons.get(name)?.lines.join('\n') ?? ''
  }

  /** `more` are settings of its port, `further` are those beside it. */
  async startRegistry(name: string, address: string, more = '', further = ''): Promise<void> {
    const http = `http: {addr: "${address}"${more === '' ? '' : `, ${more}`}}`
    const storage = 'storage: {filesystem: {rootdirectory: /var/lib/images}}'
    await writeFile(this.at(`/root/${name}.yml`), `version: 0.1\n${storage}\n${http}\n${further}`)
    await this.start(name, 'listening on', 'docker-registry', 'serve', `/root/${name}.yml`)
  }

  /** The successful requests for manifests and blobs at a registry: `GET /v2/library/app/manifests/1?ns=docker.io`. */
  requests(name: string): string[] {
    return [...this.said(name).matchAll(/"((?:GET|HEAD) \/v2\/[^ "]+\/(?:manifests|blobs)\/[^ "]+) HTTP[^"]*" 200/g)].map(
      ([, request = '']) => request,
    )
  }

  /** Writes an image with one small file straight into the registries' storage, under a tag of each repository. */
  async addImage(tag: string, ...repositories: readonly string[]): Promise<void> {
    const root = this.at('/var/lib/images/docker/registry/v2')
    const put = async (file: string, bytes: string | Buffer): Promise<void> => {
      await mkdir(path.dirname(`${root}/${file}`), { recursive: true })
      await writeFile(`${root}/${file}`, bytes)
    }
    const blob = async (bytes: Buffer, mediaType: string): Promise<{ mediaType: string; size: number; digest: string }> => {
      const hash = sha256(bytes)
      await put(`blobs/sha256/${hash.slice(0, 2)}/${hash}/data`, bytes)
      return { mediaType, size: bytes.length, digest: `sha256:${hash}` }
    }
    const tar = tarOf([{ name: 'tag', bytes: Buffer.from(tag), time: 0 }])
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch
    const settings = { architecture, os: 'linux', config: {}, rootfs: { type: 'layers', diff_ids: [`sha256:${sha256(tar)}`] } }
    const type = 'application/vnd.docker'
    const config = await blob(Buffer.from(JSON.stringify(settings)), `${type}.container.image.v1+json`)
    const layer = await blob(gzipSync(tar), `${type}.image.rootfs.diff.tar.gzip`)
    const mediaType = `${type}.distribution.manifest.v2+json`
    const { digest } = await blob(Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType, config, layers: [layer] })), mediaType)
    const link = (one: string): string => `${one.replace(':', '/')}/link`
    for (const repository of repositories) {
      const folder = `repositories/${repository}`
      for (const one of [config.digest, layer.digest]) await put(`${folder}/_layers/${link(one)}`, one)
      for (const at of [`revisions/${link(digest)}`, `tags/${tag}/current/link`, `tags/${tag}/index/${link(digest)}`]) {
        await put(`${folder}/_manifests/${at}`, digest)
      }
    }
  }

  startContainerd(): Promise<void> {
    return this.start('containerd', 'successfully booted', 'containerd')
  }

  /** Makes containerd pull an image by its CRI plugin, as kubelet does. Returns the message of a failure. */
  async pullByCri(reference: string, login?: Login): Promise<string | undefined> {
    let answer: string | undefined
    await until('the CRI plugin is ready', async () => {
      answer = await this.#askCri(reference, login)
      return answer !== 'server is not initialized yet'
    })
    return answer
  }

  async #askCri(reference: string, login: Login | undefined): Promise<string | undefined> {
    const client = connectHttp2('http://localhost', { createConnection: () => connect(this.at('/run/containerd/containerd.sock')) })
    try {
      return await new Promise((resolve, reject) => {
        client.on('error', reject)
        const call = client.request({
          ':method': 'POST',
          ':path': '/runtime.v1.ImageService/PullImage',
          'content-type': 'application/grpc',
          te: 'trailers',
        })
        // PullImageRequest { 1: { 1: reference }, 2: { 1: user, 2: password } }, behind a byte for compression and the length.
        const fields = (...values: (string | Buffer)[]): Buffer =>
          Buffer.concat(values.flatMap((value, at) => [Buffer.of(((at + 1) << 3) | 2, value.length), Buffer.from(value)]))
        const message = fields(fields(reference), ...(login === undefined ? [] : [fields(login.user, login.password)]))
        const head = Buffer.alloc(5)
        head.writeUInt32BE(message.length, 1)
        let status: string | undefined = 'no answer'
        const take = (headers: Readonly<Record<string, unknown>>): void => {
          if (headers['grpc-status'] !== undefined)
            status = headers['grpc-status'] === '0' ? undefined : decodeURIComponent(String(headers['grpc-message']))
        }
        call.on('response', take)
        call.on('trailers', take)
        call.on('error', reject)
        call.on('close', () => resolve(status))
        call.resume()
        call.end(Buffer.concat([head, message]))
      })
    } finally {
      client.close()
    }
  }

  #into(): string[] {
    return ['--target', this.#pid, '--mount', '--net', '--pid', '--']
  }
}

/** Debian's container engines pull through an agent. All get the registry's images, and the registry sends each blob once. */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { appendFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import type { ImageList } from '#src/agent/images/image-info.js'
import { until } from './cluster.ts'
import { EngineHost } from './engine-host.ts'

const MAIN = path.join(import.meta.dirname, '../cli/main.js')
const REGISTRY = '127.0.0.1:5000'
const MIRROR = '127.0.0.1:5001'
const OCI = 'application/vnd.oci.image'

const PREHEAT = '127.0.0.1:5003'
const NOTIFICATIONS = `notifications: {endpoints: [{name: polycast, url: "http://${PREHEAT}/registry/notifications", timeout: 5s, threshold: 3, backoff: 1s}]}\n`
const PASSWORD = 'correct-horse-battery'
/** The hash of the password, as htpasswd -B writes it. */
const BCRYPT = '$2y$05$abcdefghijklmnopqrstuuSnF5tLPqPFqc0z9CY0HcSLFbSRlL67u'
const HALF_REGISTRY = '127.0.0.1:5002'
/** A server before the registry that breaks off in the first answer with a long blob. */
const HALF = `
let isFirst = true
require('node:http').createServer((request, response) => {
  if (request.headers.range) console.log('range', request.headers.range)
  const { url: path, method, headers } = request
  require('node:http').request({ host: '127.0.0.1', port: 5000, path, method, headers }, (answer) => {
    response.writeHead(answer.statusCode, answer.headers)
    const isCut = isFirst && method === 'GET' && Number(answer.headers['content-length']) > 1e6
    if (!isCut) return answer.pipe(response)
    isFirst = false
    let left = Number(answer.headers['content-length']) / 2
    answer.on('data', (piece) => {
      if (left > 0) response.write(piece)
      left -= piece.length
    })
  }).end()
}).listen(5002, '127.0.0.1', () => console.log('listens'))`

/** How each engine is told of the mirror. */
const CONFIGURATION: Readonly<Record<string, string>> = {
  '/etc/containerd/config.toml': 'version = 2\n[plugins."io.containerd.grpc.v1.cri".registry]\nconfig_path = "/etc/containerd/certs.d"\n',
  [`/etc/containerd/certs.d/${REGISTRY}/hosts.toml`]: `server = "http://${REGISTRY}"\n[host."http://${MIRROR}"]\ncapabilities = ["pull", "resolve"]\n`,
  // By default docker tries a layer again for 75 s before it leaves a mirror.
  '/etc/docker/daemon.json': JSON.stringify({
    'registry-mirrors': [`http://${MIRROR}`],
    'storage-driver': 'vfs',
    'max-download-attempts': 1,
  }),
  '/etc/containers/registries.conf.d/mirror.conf': `[[registry]]\nlocation = "${REGISTRY}"\ninsecure = true\n[[registry.mirror]]\nlocation = "${MIRROR}"\ninsecure = true\n`,
}

interface HostOptions {
  /** The only user that the registry serves, as a line of an htpasswd file. */
  readonly user?: string
  /** The registry notifies the agent of pushes. */
  readonly isTold?: boolean
  /** Where the agent asks for images that name no registry. */
  readonly registry?: string
  readonly flags?: readonly string[]
}

/** A machine with an agent, a registry at one of its own loopback addresses, and engines that ask the agent first. */
class MirroredHost {
  readonly host: EngineHost

  private constructor(host: EngineHost) {
    this.host = host
  }

  /** Undefined where there can be none; the test is skipped then. */
  static async open(
    t: TestContext,
    programs: readonly string[],
    { user, isTold = false, registry = REGISTRY, flags = [] }: HostOptions = {},
  ): Promise<MirroredHost | undefined> {
    const host = await EngineHost.open(t, ...programs)
    if (host === undefined) return undefined
    const auth = user === undefined ? '' : 'auth: {htpasswd: {realm: test, path: /root/htpasswd}}\n'
    const files = { ...CONFIGURATION, '/root/htpasswd': user ?? '' }
    for (const [file, text] of Object.entries(files)) {
      await mkdir(path.dirname(host.at(file)), { recursive: true })
      await writeFile(host.at(file), text)
    }
    const mirrored = new MirroredHost(host)
    await host.startRegistry('upstream', REGISTRY, '', `${auth}${isTold ? NOTIFICATIONS : ''}`)
    const all = ['--name', 'n1', '--data', '/var/lib/polycast', '--mirror-registry', registry, '--preheat-bind', PREHEAT, ...flags]
    await host.start('agent', 'ready name=', process.execPath, MAIN, 'agent', ...all)
    if (programs.includes('containerd')) await host.startContainerd()
    if (programs.includes('dockerd')) {
      await host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
    }
    return mirrored
  }

  /** Runs a program that has to succeed, and returns its output. */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.host.run(program, ...args)
    assert.equal(code, 0, `${program} ${args.join(' ')}: ${stderr}`)
    return stdout.trim()
  }

  /** Requests for blobs that the registry has answered. */
  blobs(): string[] {
    return this.host.requests('upstream').filter((request) => request.includes('/blobs/'))
  }

  /** Kills the agent once it has handed on a megabyte from the registry. */
  async killAgentInLayer(): Promise<void> {
    await until('the mirror hands the layer on', async () =>
      /^polycast_mirror_bytes_total\{from="registry"\} \d{7}/m.test((await this.ask('http://127.0.0.1:7948/metrics')).text),
    )
    await this.run('sh', '-c', 'kill -9 $(cat /run/agent.test-pid)')
  }

  /** Asks an address of the machine; gives the status and the text. */
  async ask(url: string): Promise<{ status: number; text: string }> {
    const script = 'const a = await fetch(process.argv[1]); console.log(JSON.stringify({ status: a.status, text: await a.text() }))'
    return JSON.parse(await this.run(process.execPath, '--input-type=module', '-e', script, url)) as { status: number; text: string }
  }
}

/** Images of any kind as a folder of the machine, from which skopeo copies them. */
class Layout {
  readonly #folder: string
  readonly #machine: MirroredHost
  readonly #named: Map<string, object> = new Map()

  private constructor(machine: MirroredHost) {
    this.#machine = machine
    this.#folder = machine.host.at('/root/layout')
  }

  static async create(machine: MirroredHost): Promise<Layout> {
    const layout = new Layout(machine)
    await mkdir(`${layout.#folder}/blobs/sha256`, { recursive: true })
    await writeFile(`${layout.#folder}/oci-layout`, '{"imageLayoutVersion":"1.0.0"}')
    return layout
  }

  async put(bytes: Buffer | string): Promise<{ digest: string; size: number }> {
    const hash = createHash('sha256').update(bytes).digest('hex')
    await writeFile(`${this.#folder}/blobs/sha256/${hash}`, bytes)
    return { digest: `sha256:${hash}`, size: Buffer.byteLength(bytes) }
  }

  async manifest(configType: string, config: object, layer: Buffer | string, more: object = {}): Promise<Descriptor> {
    const content = {
      schemaVersion: 2,
      mediaType: `${OCI}.manifest.v1+json`,
      config: { mediaType: configType, ...(await this.put(JSON.stringify(config))) },
      layers: [{ mediaType: `${OCI}.layer.v1.tar`, ...(await this.put(layer)) }],
      ...more,
    }
    return { mediaType: content.mediaType, ...(await this.put(JSON.stringify(content))) }
  }

  /** Puts an image into the registry that has one program, which needs nothing but itself, and a file of so many bytes. */
  async pushProgram(tag: string, bytes: number): Promise<void> {
    await writeFile(this.#machine.host.at('/root/file'), randomBytes(bytes))
    await this.#machine.run('cp', '-L', '/sbin/ldconfig', '/root/program')
    await this.#machine.run('tar', '-C', '/root', '-cf', '/root/layer.tar', 'file', 'program')
    const layer = await readFile(this.#machine.host.at('/root/layer.tar'))
    const { digest } = await this.put(layer)
    const architecture = process.arch === 'x64' ? 'amd64' : process.arch
    const config = { os: 'linux', architecture, config: {}, rootfs: { type: 'layers', diff_ids: [digest] } }
    await this.push(tag, await this.manifest(`${OCI}.config.v1+json`, config, layer))
  }

  /** Puts it into the registry. */
  async push(tag: string, image: Descriptor): Promise<void> {
    this.#named.set(tag, { ...image, annotations: { 'org.opencontainers.image.ref.name': tag } })
    await writeFile(`${this.#folder}/index.json`, JSON.stringify({ schemaVersion: 2, manifests: [...this.#named.values()] }))
    const to = `docker://${REGISTRY}/team/app:${tag}`
    await this.#machine.run('skopeo', 'copy', '--all', '--dest-tls-verify=false', `oci:/root/layout:${tag}`, to)
  }
}

interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

test('containerd, docker and podman pull through the agent, by tag and by digest', async (t) => {
  const machine = await MirroredHost.open(t, ['containerd', 'dockerd', 'docker', 'podman', 'runc', 'skopeo'])
  if (machine === undefined) return
  const { host } = machine
  const name = `${REGISTRY}/team/app`
  /** Has each engine pull a tag; gives the digest that all of them found. */
  const pull = async (tag: string): Promise<string> => {
    assert.equal(await host.pullByCri(`${name}:${tag}`), undefined)
    await machine.run('docker', 'pull', `team/app:${tag}`)
    await machine.run('podman', 'pull', `${name}:${tag}`)
    const digests = [
      await machine.run('ctr', '-n', 'k8s.io', 'images', 'ls', `name==${name}:${tag}`),
      await machine.run('docker', 'image', 'inspect', '-f', '{{index .RepoDigests 0}}', `team/app:${tag}`),
      await machine.run('podman', 'image', 'inspect', '-f', '{{.Digest}}', `${name}:${tag}`),
    ].map((text) => /sha256:[0-9a-f]{64}/.exec(text)?.[0] ?? text)
    assert.equal(new Set(digests).size, 1, digests.join(' '))
    return digests[0]!
  }
  await host.addImage('one', 'team/app')
  const one = await pull('one')
  const asked = machine.blobs()
  assert.deepEqual([asked.length, new Set(asked).size], [2, 2], 'config and layer left the registry once each')
  const { images } = JSON.parse((await host.image('ls', '--json')).stdout) as ImageList
  assert.deepEqual(
    images.map(({ name: pulled, digest, platforms, from }) => [pulled, digest, platforms, from.registry > 0, from.disk > 0]),
    [[`${name}:one`, one, [`linux/${process.arch === 'x64' ? 'amd64' : process.arch}`], true, true]],
  )

  await host.addImage('two', 'team/app')
  const digest = /sha256:[0-9a-f]{64}/.exec(
    await readFile(host.at('/var/lib/images/docker/registry/v2/repositories/team/app/_manifests/tags/two/current/link'), 'utf8'),
  )![0]
  assert.equal(await host.pullByCri(`${name}@${digest}`), undefined)
  await machine.run('docker', 'pull', `team/app@${digest}`)
  await machine.run('podman', 'pull', `${name}@${digest}`)
  assert.equal(machine.blobs().length, 4)

  const layout = await Layout.create(machine)
  await layout.pushProgram('run', 100_000)
  const before = await pull('run')
  const run = ['run', '--rm', '--network', 'none']
  assert.match(await machine.run('docker', ...run, 'team/app:run', '/program', '--version'), /^ldconfig/)
  assert.match(
    await machine.run(
      'podman',
      '--runtime',
      'runc',
      '--cgroup-manager',
      'cgroupfs',
      ...run,
      '--ulimit',
      'nofile=4096:4096',
      '--ulimit',
      'nproc=4096:4096',
      `${name}:run`,
      '/program',
      '--version',
    ),
    /^ldconfig/,
  )

  // The very next pull after a push gets the pushed image.
  await layout.pushProgram('run', 100_000)
  assert.notEqual(await pull('run'), before)

  // The registry is gone, so the tag's last known digest counts.
  await host.stop('upstream')
  await machine.run('podman', 'rmi', '--all', '--force')
  await machine.run('docker', 'rmi', 'team/app:one')
  await machine.run('ctr', '-n', 'k8s.io', 'images', 'rm', '--sync', `${name}:one`)
  assert.equal(await pull('one'), one)
  assert.match(host.said('agent'), /its last answer is given/)
})

test('an index with attestations, a chart and signatures have their own bytes behind the mirror', async (t) => {
  const machine = await MirroredHost.open(t, ['skopeo'], { isTold: true })
  if (machine === undefined) return
  const { host } = machine
  const layout = await Layout.create(machine)
  const platforms = ['amd64', 'arm64', 'unknown'].map(async (architecture) => {
    const platform = { os: architecture === 'unknown' ? architecture : 'linux', architecture }
    return { ...(await layout.manifest(`${OCI}.config.v1+json`, platform, `layer of ${architecture}`)), platform }
  })
  const index = { schemaVersion: 2, mediaType: `${OCI}.index.v1+json`, manifests: await Promise.all(platforms) }
  const image = { mediaType: index.mediaType, ...(await layout.put(JSON.stringify(index))) }
  const kept = {
    image,
    chart: await layout.manifest('application/vnd.cncf.helm.config.v1+json', { name: 'app' }, 'a chart'),
    signature: await layout.manifest(`${OCI}.config.v1+json`, {}, 'a signature', { annotations: { subject: image.digest } }),
  }
  for (const [tag, one] of Object.entries(kept)) {
    await layout.push(tag, one)
    const places = { direct: REGISTRY, mirrored: `${MIRROR}/${REGISTRY.replace(':', '_')}` }
    const copies = await Promise.all(
      Object.entries(places).map(async ([place, from]) => {
        const folder = `/root/${tag}-${place}`
        await machine.run('skopeo', 'copy', '--all', '--src-tls-verify=false', `docker://${from}/team/app:${tag}`, `dir:${folder}`)
        const names = (await readdir(host.at(folder))).toSorted()
        return Promise.all(names.map(async (name) => [name, await readFile(host.at(`${folder}/${name}`), 'utf8')]))
      }),
    )
    assert.deepEqual(copies[1], copies[0], tag)
    assert.ok(copies[0]!.length > 3, tag)
  }
  // An index has no platform for some machines; a chart is for all.
  await until('what was pushed is brought here', () => /chart".*an image is here, as was ordered/.test(host.said('agent')))
})

test('a private image is for those who have its secret, which is written nowhere', async (t) => {
  const machine = await MirroredHost.open(t, ['containerd', 'ctr'], { user: `alice:${BCRYPT}` })
  if (machine === undefined) return
  const { host } = machine
  await host.addImage('one', 'private/app')
  const name = `${REGISTRY}/private/app:one`
  const pull = async (...user: string[]): Promise<number | null> =>
    (await host.run('ctr', 'images', 'pull', '--hosts-dir', '/etc/containerd/certs.d', '--plain-http', ...user, name)).code
  assert.notEqual(await pull(), 0)
  assert.equal(machine.blobs().length, 0)
  assert.equal(await pull('--user', `alice:${PASSWORD}`), 0)
  const asked = machine.blobs()
  assert.deepEqual([asked.length, new Set(asked).size], [2, 2])
  await machine.run('ctr', 'images', 'rm', '--sync', name)
  // All of it is on this disk now.
  assert.notEqual(await pull('--user', 'alice:wrong'), 0)
  for (const request of asked) assert.equal((await machine.ask(`http://${MIRROR}${request.slice(4)}`)).status, 401)
  assert.equal(await pull('--user', `alice:${PASSWORD}`), 0)
  assert.equal(machine.blobs().length, 2, 'it came from this disk')
  const { text: metrics } = await machine.ask('http://127.0.0.1:7948/metrics')
  assert.match(metrics, /^polycast_mirror_bytes_total\{from="disk"\} [1-9]/m)
  const secrets = [PASSWORD, Buffer.from(`alice:${PASSWORD}`).toString('base64')]
  const written = await machine
    .run('grep', '-rlaF', ...secrets.flatMap((secret) => ['-e', secret]), '/var/lib/polycast', '/root/upstream.yml')
    .catch(() => '')
  assert.equal(written, '')
  for (const secret of secrets) assert.ok(!host.said('agent').includes(secret) && !metrics.includes(secret))
})

test('an agent that is killed in the middle of a layer: containerd finishes at the registry', async (t) => {
  const machine = await MirroredHost.open(t, ['containerd', 'ctr', 'runc', 'skopeo'])
  if (machine === undefined) return
  const { host } = machine
  await (await Layout.create(machine)).pushProgram('big', 24 * 1024 * 1024)
  // A server in front of the registry gives the first request half of the layer, and then nothing.
  await host.start('half', 'listens', process.execPath, '-e', HALF)
  const folder = `/etc/containerd/certs.d/${HALF_REGISTRY}`
  await mkdir(host.at(folder))
  await writeFile(
    host.at(`${folder}/hosts.toml`),
    `server = "http://${HALF_REGISTRY}"\n[host."http://${MIRROR}"]\ncapabilities = ["pull", "resolve"]\n`,
  )
  const name = `${HALF_REGISTRY}/team/app:big`
  const pulled = host.run(
    'ctr',
    'images',
    'pull',
    '--hosts-dir',
    '/etc/containerd/certs.d',
    '--plain-http',
    '--snapshotter',
    'native',
    name,
  )
  await machine.killAgentInLayer()
  const { code, stderr } = await pulled
  assert.equal(code, 0, stderr)
  assert.match(host.said('half'), /range bytes=[1-9]/, 'it goes on from where it was')
  assert.match(
    await machine.run('ctr', 'run', '--rm', '--net-host', '--snapshotter', 'native', name, 'c1', '/program', '--version'),
    /^ldconfig/,
  )
})

test('an agent that is killed in the middle of a layer: docker finishes at the registry', async (t) => {
  const machine = await MirroredHost.open(t, ['dockerd', 'docker', 'skopeo'], { registry: HALF_REGISTRY })
  if (machine === undefined) return
  const { host } = machine
  await (await Layout.create(machine)).pushProgram('big', 8 * 1024 * 1024)
  await host.start('half', 'listens', process.execPath, '-e', HALF)
  const pulled = host.run('docker', 'pull', 'team/app:big')
  await machine.killAgentInLayer()
  const { code, stderr } = await pulled
  assert.equal(code, 0, stderr)
  await until('the registry has given the layer', () => host.requests('registry').some((request) => request.includes('/blobs/')))
})

test('docker that takes the mirror for its HTTP proxy gets images of registries without TLS', async (t) => {
  const name = 'registry.test:5000'
  const machine = await MirroredHost.open(t, ['docker', 'skopeo'], { flags: ['--mirror-insecure', name] })
  if (machine === undefined) return
  const { host } = machine
  await host.addImage('one', 'team/app')
  await appendFile(host.at('/etc/hosts'), '127.0.0.1 registry.test\n')
  await writeFile(host.at('/etc/docker/daemon.json'), JSON.stringify({ 'insecure-registries': [name], 'storage-driver': 'vfs' }))
  const proxies = [`HTTP_PROXY=http://${MIRROR}`, `HTTPS_PROXY=http://${MIRROR}`]
  await host.start('docker', 'API listen on', 'env', ...proxies, 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
  await machine.run('docker', 'pull', `${name}/team/app:one`)
  const { images } = JSON.parse((await host.image('ls', '--json')).stdout) as ImageList
  assert.deepEqual(
    images.map((image) => image.name),
    [`${name}/team/app:one`],
  )
})

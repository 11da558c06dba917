/** A machine with container engines that pull through a real agent, for the tests of the mirror. */
import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { MAIN } from '../../testing/cluster.ts'
import { EngineHost, TLS } from '../../testing/engine-host.ts'

// The machine has a network of its own, so its ports can be fixed.
export const REGISTRY = '127.0.0.1:5000'
export const MIRROR = '127.0.0.1:5001'
export const API = '127.0.0.1:7948'
const PREHEAT = '127.0.0.1:5003'
const NOTIFICATIONS =
  `notifications: {endpoints: [{name: polycast, url: "http://${PREHEAT}/registry/notifications", timeout: 5s, ` +
  'threshold: 3, backoff: 1s}]}\n'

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
  /** The only user that the registries serve, as a line of an htpasswd file. */
  readonly user?: string
  /** The registry notifies the agent of pushes. */
  readonly isTold?: boolean
  /** Where the agent asks for images that name no registry. */
  readonly registry?: string
  readonly flags?: readonly string[]
}

/** A machine with an agent, a registry at one of its own loopback addresses, and engines that ask the agent first. */
export class MirroredHost {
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
    const host = await EngineHost.open(t, 'curl', ...programs)
    if (host === undefined) return undefined
    const auth = user === undefined ? '' : 'auth: {htpasswd: {realm: test, path: /root/htpasswd}}\n'
    const files = { ...CONFIGURATION, '/root/htpasswd': user ?? '' }
    for (const [file, text] of Object.entries(files)) {
      await mkdir(path.dirname(host.at(file)), { recursive: true })
      await writeFile(host.at(file), text)
    }
    if (user !== undefined) {
      // docker goes on at Docker Hub, which has the same images here.
      await host.stop('registry')
      await host.startRegistry('registry', '127.0.0.1:443', TLS, auth)
    }
    await host.startRegistry('upstream', REGISTRY, '', `${auth}${isTold ? NOTIFICATIONS : ''}`)
    const all = ['--name', 'n1', '--data', '/var/lib/polycast', '--mirror-registry', registry, '--preheat-bind', PREHEAT, ...flags]
    await host.start('agent', 'ready name=', process.execPath, MAIN, 'agent', ...all)
    if (programs.includes('containerd')) await host.startContainerd()
    if (programs.includes('dockerd')) {
      await host.start('docker', 'API listen on', 'dockerd', '--iptables=false', '--ip6tables=false', '--bridge=none')
    }
    return new MirroredHost(host)
  }

  /** Runs a program that has to succeed, and returns its output. */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.host.run(program, ...args)
    assert.equal(code, 0, `${program} ${args.join(' ')}: ${stderr}`)
    return stdout.trim()
  }

  /** The downloads of blobs from the registry. */
  blobs(): string[] {
    return this.host.requests('upstream').filter((request) => /^GET .*\/blobs\//.test(request))
  }

  /** The sum of the agent's metrics whose names, with their labels, match. */
  async metric(name: RegExp): Promise<number> {
    const lines = (await this.ask(`http://${API}/metrics`)).text.split('\n').filter((line) => !line.startsWith('#') && name.test(line))
    return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
  }

  /** Asks an address of the machine; gives the status and the text. */
  async ask(url: string): Promise<{ status: number; text: string }> {
    const said = await this.run('curl', '-sS', '--write-out', '%{http_code}', url)
    return { status: Number(said.slice(-3)), text: said.slice(0, -3) }
  }
}

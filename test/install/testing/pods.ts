/** Renders the Helm chart, and runs its pods with podman as a kubelet would: the same commands, variables, volumes and restrictions. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdir, rm } from 'node:fs/promises'
import path from 'node:path'
import { parseAllDocuments } from 'yaml'
import { putFile } from '../../../tools/packaging/file-tree.ts'
import { runProgram } from '../../../tools/packaging/run-program.ts'
import type { EngineHost } from '../../testing/engine-host.ts'
import { pathOf } from '../../testing/shell.ts'
import { askDistantApi } from '../../testing/distant-api.ts'
import { succeed } from './sender.ts'
import { ROOT } from './versions.ts'

export const CHART: string = path.join(ROOT, 'deploy/helm/polycast')
export const HELM: string = condaProgram('helm')
export const WITH_HELM: { skip: string | false } = { skip: HELM === '' && 'NOT RUN: helm is not installed, nor micromamba to fetch it' }
/** Some machines do not let podman raise the limits to its own defaults. */
const LIMITS = ['--ulimit=nofile=4096:4096', '--ulimit=nproc=4096:4096']
export const PODMAN_RUN: readonly string[] = [
  'podman',
  '--runtime=runc',
  '--cgroup-manager=cgroupfs',
  'run',
  '--rm',
  '--pull=never',
  ...LIMITS,
]

/** The path of a program that `npm run test:all` installs into .work/. Empty where there is none. */
export function condaProgram(name: string): string {
  return [path.join(ROOT, '.work', name, 'bin', name), pathOf(name)].find((file) => existsSync(file)) ?? ''
}

interface Container {
  readonly name: string
  readonly image: string
  readonly command?: readonly string[]
  readonly args?: readonly string[]
  readonly env?: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly volumeMounts: readonly { name: string; mountPath: string; readOnly?: boolean }[]
  readonly securityContext: { privileged?: boolean; readOnlyRootFilesystem?: boolean; capabilities?: { add: string[] } }
  readonly ports?: readonly { containerPort: number }[]
  readonly readinessProbe?: { httpGet?: { path: string }; exec?: { command: string[] } }
  readonly livenessProbe?: Record<'periodSeconds' | 'timeoutSeconds' | 'failureThreshold' | 'terminationGracePeriodSeconds', number>
}

interface SecretSource {
  readonly optional?: boolean
  readonly items?: { key: string; path: string }[]
}

interface Volume {
  readonly name: string
  readonly hostPath?: { path: string }
  readonly configMap?: { name: string }
  readonly secret?: SecretSource & { secretName: string; defaultMode: number }
  readonly projected?: { defaultMode?: number; sources: { secret?: SecretSource & { name: string } }[] }
}

export interface Manifest {
  readonly apiVersion?: string
  readonly kind: string
  readonly metadata: { readonly name: string; readonly namespace?: string }
  readonly data?: Readonly<Record<string, string>>
  readonly spec?: {
    readonly ports?: readonly { port: number }[]
    readonly template: {
      readonly spec: {
        hostNetwork?: boolean
        dnsPolicy: string
        serviceAccountName?: string
        automountServiceAccountToken?: boolean
        initContainers?: Container[]
        containers: Container[]
        volumes: Volume[]
      }
    }
  }
}

/** The manifests of the release `polycast` in the namespace `p`. Each setting is `name=value`, with the value in JSON. */
export async function render(...settings: readonly string[]): Promise<Manifest[]> {
  const flags = ['image.repository="polycast"', ...settings].flatMap((setting) => ['--set-json', setting])
  return manifestsIn(await runProgram(HELM, ['template', 'polycast', CHART, '--namespace', 'p', ...flags]))
}

export function manifestsIn(text: string): Manifest[] {
  return parseAllDocuments(text).flatMap((document) => (document.toJS() as Manifest | null) ?? [])
}

/** The node is at the first address, on a bridge. The pod of seed N is behind it, at the address 10 + N. */
const NETWORK = `set -e
ip link add pods type bridge; ip address add 192.0.2.1/24 dev pods; ip link set pods up
for n in 0 1; do
  ip netns add polycast-seeds-$n; ip link add veth$n master pods up type veth peer name eth0 netns polycast-seeds-$n
  ip -n polycast-seeds-$n address add 192.0.2.1$n/24 dev eth0; for link in lo eth0; do ip -n polycast-seeds-$n link set $link up; done
done`

/** The folder of the host that stands for the root of the node's file system. */
export const NODE_ROOT = '/root/node'

/** One node with its agent's pod, called `node`, and the pods `polycast-seeds-0` and `polycast-seeds-1`. */
export class Pods {
  readonly #host: EngineHost
  /** The command of each pod's readiness probe. */
  readonly #probes = new Map<string, [string, ...string[]]>()
  /** The seed that the seeds' service leads to, for pods that start from now on. */
  serving: number = 0

  private constructor(host: EngineHost) {
    this.#host = host
  }

  static async open(host: EngineHost): Promise<Pods> {
    await succeed(host.run('sh', '-c', NETWORK))
    return new Pods(host)
  }

  /** Runs the pod's init containers, and starts its agent. Returns the output of the init containers. */
  async start(pod: string, manifests: readonly Manifest[]): Promise<string> {
    const { spec } = manifests.find(({ kind }) => kind === (pod === 'node' ? 'DaemonSet' : 'StatefulSet'))!.spec!.template
    const address = spec.hostNetwork === true ? '192.0.2.1' : `192.0.2.1${pod.at(-1)}`
    const fields: Record<string, string> =
      spec.hostNetwork === true ? { 'spec.nodeName': pod, 'status.hostIP': address } : { 'metadata.name': pod, 'status.podIP': address }
    const folders = new Map([['data', await this.#folder(`/root/claims/${pod}`)]])
    for (const volume of spec.volumes) folders.set(volume.name, await this.#fill(pod, volume, manifests))
    const commandOf = ({ image, command = [], args = [], env = [], volumeMounts, securityContext: rights }: Container): string[] => [
      ...[...PODMAN_RUN, `--name=${pod}`, `--network=${spec.hostNetwork === true ? 'host' : `ns:/run/netns/${pod}`}`],
      ...[`--env=JOIN_POLYCAST_SEEDS_SERVICE_HOST=192.0.2.1${this.serving}`, '--env=JOIN_POLYCAST_AGENTS_SERVICE_HOST=192.0.2.1'],
      ...env.map(({ name, value, valueFrom }) => `--env=${name}=${value ?? fields[valueFrom!.fieldRef.fieldPath]}`),
      ...volumeMounts.map(
        ({ name, mountPath, readOnly }) => `--volume=${folders.get(name)}:${mountPath}:${readOnly === true ? 'ro' : 'rw'}`,
      ),
      ...(rights.readOnlyRootFilesystem === true ? ['--read-only', '--read-only-tmpfs=false'] : []),
      ...(rights.capabilities === undefined ? [] : ['--cap-drop=ALL', `--cap-add=${rights.capabilities.add.join()}`]),
      ...(command.length > 0 ? [`--entrypoint=${JSON.stringify(command)}`] : []),
      ...[image, ...args],
    ]
    let said = ''
    for (const container of spec.initContainers ?? []) said += await succeed(this.#host.run('env', ...commandOf(container)))
    const agent = spec.containers[0]!
    await this.#host.start(pod, 'ready name=', 'env', ...commandOf(agent))
    const { httpGet, exec } = agent.readinessProbe!
    const url = `http://${address}:${agent.ports![0]!.containerPort}${httpGet?.path}`
    this.#probes.set(pod, exec ? ['podman', '--runtime=runc', 'exec', pod, ...exec.command] : ['curl', '--noproxy', '*', '-fsS', url])
    return said
  }

  /** Asks the pod's readiness probe once. */
  async isReady(pod: string): Promise<boolean> {
    return (await this.#host.run(...this.#probes.get(pod)!)).code === 0
  }

  /** Reads from the API of a seed, which listens on `port`. */
  ask<T>(seed: string, port: number, route: string): Promise<T> {
    const launcher = ['nsenter', `--net=${this.#host.at(`/run/netns/${seed}`)}`]
    return askDistantApi({ launcher, http: `127.0.0.1:${port}`, dataDirectory: this.#host.at(`/root/claims/${seed}`) }, 'GET', route)
  }

  /** Stops the pod, and deletes its data directory. */
  async lose(pod: string): Promise<void> {
    await this.#host.stop(pod)
    await rm(this.#host.at(pod === 'node' ? `${NODE_ROOT}/var/lib/polycast` : `/root/claims/${pod}`), { recursive: true })
  }

  async #fill(
    pod: string,
    { name, hostPath, configMap, secret: plain, projected }: Volume,
    manifests: readonly Manifest[],
  ): Promise<string> {
    if (hostPath !== undefined) return this.#folder(path.join(NODE_ROOT, hostPath.path))
    const folder = await this.#folder(`/root/volumes/${pod}/${name}`)
    const dataOf = (kind: string, wanted: string) => manifests.find((one) => one.kind === kind && one.metadata.name === wanted)?.data
    const put = (file: string, content: string | Buffer, mode?: number): Promise<void> =>
      putFile(this.#host.at(`${folder}/${file}`), content, mode)
    if (configMap !== undefined) for (const [key, text] of Object.entries(dataOf('ConfigMap', configMap.name)!)) await put(key, text)
    const secrets =
      plain === undefined ? (projected?.sources ?? []).flatMap((one) => one.secret ?? []) : [{ ...plain, name: plain.secretName }]
    for (const secret of secrets) {
      const data = dataOf('Secret', secret.name)
      assert.ok(data !== undefined || secret.optional, `there is no secret ${secret.name}`)
      for (const [key, text] of Object.entries(data ?? {})) {
        const file = secret.items === undefined ? key : secret.items.find((item) => item.key === key)?.path
        if (file !== undefined) await put(file, Buffer.from(text, 'base64'), (plain ?? projected)!.defaultMode)
      }
    }
    return folder
  }

  async #folder(folder: string): Promise<string> {
    await mkdir(this.#host.at(folder), { recursive: true })
    return folder
  }
}

/** Finds the stores of images on this machine. Environment variables such as DOCKER_HOST take precedence over the engines' files. */
import { delimiter, isAbsolute, join } from 'node:path'
import { PLAIN } from '../containerd/distributions.ts'
import { DOCKER_SOCKET } from '../docker/docker.ts'
import { Draft } from '../draft.ts'
import type { Access, EngineName } from '../engine.ts'
import { FINDERS } from '../engines.ts'
import { K3S_SOCKET } from '../k3s/k3s.ts'
import { Machine } from '../machine.ts'
import { EngineFailure } from '../setup-failure.ts'
import { ContainerdStore, obstacleAt } from './containerd-store.ts'
import { DockerStore, PodmanStore } from './docker-store.ts'
import type { ImageStore, Obstacle } from './image-store.ts'

/** An engine of this machine, with its store or the reason why that cannot be used. */
export type FoundStore = { readonly engine: EngineName } & ({ readonly store: ImageStore } | { readonly obstacle: Obstacle })

/** The defaults for reaching each engine. They are used when this user may not read the engine's configuration. */
const USUAL: Readonly<Record<EngineName, Access>> = {
  docker: { client: ['docker'] },
  podman: { client: ['podman'] },
  crio: { client: ['podman'] },
  containerd: { client: PLAIN.client, socket: PLAIN.socket },
  k3s: { client: ['k3s', 'ctr'], socket: K3S_SOCKET, kubernetes: { snapshotter: undefined } },
}

/**
 * Yields the named engine. If none is named, yields whichever of docker, k3s, podman and containerd the machine has, in this order. A
 * containerd that serves Kubernetes, or that CONTAINERD_ADDRESS names, comes before podman, which is then only a tool. Each is asked only
 * when its turn comes.
 * Errors: engine-not-found.
 */
export async function* findStores(named: EngineName | undefined, signal: AbortSignal | undefined): AsyncGenerator<FoundStore> {
  const machine = Machine.here()
  let isAny = false
  for await (const [engine, access] of accessesOf(machine, named)) {
    if (access === undefined) continue
    isAny = true
    yield { engine, ...(await reach(machine, engine, access, signal)) }
  }
  if (isAny) return
  const params = { engine: named ?? 'container engine', looked: 'on this machine', variant: 'images' } as const
  throw new EngineFailure({ code: 'engine-not-found', params })
}

async function* accessesOf(machine: Machine, named: EngineName | undefined): AsyncGenerator<[EngineName, Access | undefined]> {
  for (const engine of named === undefined ? (['docker', 'k3s'] as const) : [named]) yield [engine, await accessTo(machine, engine)]
  if (named !== undefined) return
  const containerd = await accessTo(machine, 'containerd')
  const isPreferred = containerd?.kubernetes !== undefined || variable('CONTAINERD_ADDRESS') !== undefined
  if (isPreferred) yield ['containerd', containerd]
  yield ['podman', await accessTo(machine, 'podman')]
  if (!isPreferred) yield ['containerd', containerd]
}

/** Undefined if the machine does not have the engine. */
async function accessTo(machine: Machine, engine: EngineName): Promise<Access | undefined> {
  if (engine === 'docker' && (variable('DOCKER_HOST') ?? variable('DOCKER_CONTEXT')) !== undefined) return USUAL.docker
  let access: Access | undefined
  try {
    access = await (await FINDERS[engine](machine, undefined))?.access(new Draft(machine))
  } catch (error) {
    if (!(error instanceof EngineFailure)) throw error
    access = USUAL[engine]
  }
  const socket = engine === 'containerd' ? variable('CONTAINERD_ADDRESS') : undefined
  if (socket !== undefined) return { ...(access ?? USUAL.containerd), socket: socket.replace(/^unix:\/\//, '') }
  // Even without a local engine, an installed client may reach one in a virtual machine, as with Docker Desktop and podman machine.
  return access ?? ((engine === 'docker' || engine === 'podman') && pathOf(machine, engine) !== undefined ? USUAL[engine] : undefined)
}

async function reach(
  machine: Machine,
  engine: EngineName,
  access: Access,
  signal: AbortSignal | undefined,
): Promise<{ store: ImageStore } | { obstacle: Obstacle }> {
  const [name, ...words] = access.client
  const program = pathOf(machine, name)
  if (program === undefined) {
    const socket = access.socket ?? (engine === 'docker' ? DOCKER_SOCKET : undefined)
    const isRunning = socket !== undefined && ((await obstacleAt(socket))?.isRunning ?? true)
    return { obstacle: { reason: `its client ${name} is not installed`, variant: 'no-client', isRunning } }
  }
  const store = storeOf(engine, { ...access, client: [program, ...words] }, signal)
  const obstacle = await store.obstacle()
  return obstacle === undefined ? { store } : { obstacle }
}

function storeOf(engine: EngineName, access: Access, signal: AbortSignal | undefined): ImageStore {
  const { client, socket } = access
  if (engine === 'docker') return new DockerStore(engine, socket === undefined ? client : [...client, '--host', `unix://${socket}`], signal)
  if (socket === undefined) return new PodmanStore(engine, client, signal)
  const namespace = engine === 'containerd' ? variable('CONTAINERD_NAMESPACE') : undefined
  return new ContainerdStore(engine, { ...access, socket, namespace }, signal)
}

/** Looks for a program on the PATH first, and then in the usual folders. */
function pathOf(machine: Machine, name: string): string | undefined {
  const folders = isAbsolute(name) ? [] : (variable('PATH') ?? '').split(delimiter).filter((folder) => isAbsolute(folder))
  return folders.map((folder) => join(folder, name)).find((path) => machine.isFile(path)) ?? machine.program(name)
}

function variable(name: string): string | undefined {
  return process.env[name] === '' ? undefined : process.env[name]
}

/** The images of containerd, also of the one in k3s and RKE2, through `ctr`. */
import { connect } from 'node:net'
import { errorCode } from '../../core/lib/unknown-values.ts'
import type { Access, EngineName } from '../engine.ts'
import { parseImage } from '../image-names.ts'
import { EngineFailure } from '../setup-failure.ts'
import { ImageStore, type Loaded, type MakeArchive, type Obstacle } from './image-store.ts'

const KUBERNETES_NAMESPACE = 'k8s.io'
const DEFAULT_NAMESPACE = 'default'
/** The kubelet's garbage collection spares images with this label. k3s sets it on the images that it imports at its start. */
const PINNED = 'io.cri-containerd.pinned=pinned'

/** In this form, `client` begins with the program's path. `namespace` is set if the user has chosen one. */
export interface ContainerdAccess extends Access {
  readonly socket: string
  readonly namespace?: string
}

export class ContainerdStore extends ImageStore {
  readonly #access: ContainerdAccess
  readonly #namespace: string

  constructor(engine: EngineName, access: ContainerdAccess, signal: AbortSignal | undefined) {
    super(engine, [...access.client, '--address', access.socket], signal)
    this.#access = access
    this.#namespace = access.namespace ?? (access.kubernetes === undefined ? DEFAULT_NAMESPACE : KUBERNETES_NAMESPACE)
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const closed = await obstacleAt(this.#access.socket)
    if (closed !== undefined) return closed
    const { error } = await this.ask('version')
    return error === undefined ? undefined : { reason: error, isRunning: true }
  }

  async load(archive: MakeArchive): Promise<Loaded> {
    const images = ['--namespace', this.#namespace, 'images']
    const isForKubernetes = this.#namespace === KUBERNETES_NAMESPACE
    const snapshotter = isForKubernetes ? this.#access.kubernetes?.snapshotter : undefined
    const flags = [...(await this.#local('import')), ...(snapshotter === undefined ? [] : ['--snapshotter', snapshotter])]
    const output = await this.feed([...images, 'import', ...flags, '-'], archive('hybrid'))
    const names = [...output.matchAll(/^unpacking (\S+) /gm)].map(([, name = '']) => name)
    if (names.length === 0) throw this.failure('load', 'it has reported no image as loaded')
    for (const name of names) {
      if (!(await this.#has(this.#namespace, name, 'load'))) throw this.failure('load', `it does not list ${name}`)
      const { error } = isForKubernetes ? await this.ask(...images, 'label', name, PINNED) : {}
      if (error !== undefined) throw this.failure('pin', error)
    }
    return {}
  }

  async save(image: string, file: string): Promise<boolean> {
    const others = this.#access.namespace === undefined ? [DEFAULT_NAMESPACE, KUBERNETES_NAMESPACE] : []
    for (const namespace of new Set([this.#namespace, ...others])) {
      for (const name of new Set([image, wholeName(image)])) {
        if (!(await this.#has(namespace, name, 'save'))) continue
        const command = ['--namespace', namespace, 'images', 'export', ...(await this.#local('export'))]
        // The first command fails if the layers of some platform were never pulled. The second takes the platform of this machine.
        const all = await this.drain([...command, '--all-platforms', '-', name], file)
        const { error } = all.error === undefined || all.isHung === true ? all : await this.drain([...command, '-', name], file)
        if (error !== undefined) throw this.failure('save', error)
        return true
      }
    }
    return false
  }

  async #has(namespace: string, name: string, verb: 'load' | 'save'): Promise<boolean> {
    const { output, error } = await this.ask('--namespace', namespace, 'images', 'list', '--quiet', `name==${JSON.stringify(name)}`)
    if (error !== undefined) throw this.failure(verb, error)
    return output.split('\n').includes(name)
  }

  /**
   * Returns `--local` if ctr has that flag. Without it, ctr 2 leaves the work to the daemon's transfer service, and does not print the full
   * names of images.
   */
  async #local(command: string): Promise<string[]> {
    return /^\s*--local\b/m.test((await this.ask('images', command, '--help')).output) ? ['--local'] : []
  }
}

/** Tries the socket itself, because ctr would wait ten seconds for one that is not there, and then hide the cause. */
export function obstacleAt(socket: string): Promise<Obstacle | undefined> {
  return new Promise((resolve) => {
    const connection = connect({ path: socket }, () => resolve(void connection.destroy()))
    connection.on('error', (error) => {
      const errno = errorCode(error)
      if (errno === 'EACCES') resolve({ reason: `this user may not open its socket ${socket}`, variant: 'forbidden', isRunning: true })
      else resolve({ reason: `it does not answer at ${socket} (${errno})`, isRunning: errno === 'EAGAIN' })
    })
  })
}

/** Expands a name to its full form, the only one that containerd knows. A text that is not a valid name is returned unchanged. */
function wholeName(image: string): string {
  try {
    return parseImage(image).reference
  } catch (error) {
    if (error instanceof EngineFailure) return image
    throw error
  }
}

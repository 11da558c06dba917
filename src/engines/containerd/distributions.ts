/** Where each kind of installation keeps its containerd. k3s and RKE2 are not here, because they are configured by a file of their own. */
import type { Machine } from '../machine.ts'

/** The paths and names that belong to one installation of containerd. */
export interface Distribution {
  readonly label: string
  /** The configuration file that people edit. */
  readonly config: string
  /** The directory of hosts files, if the configuration names none yet. */
  readonly hosts: string
  readonly program: string
  /** The command line that runs its `ctr`. */
  readonly client: readonly [string, ...string[]]
  readonly socket: string
  readonly service: string
  /** A directory whose files are merged into a configuration that is written anew at each start. */
  readonly dropIns?: string
  /** The values of `${NAME}` in the configuration. */
  readonly variables?: Readonly<Record<string, string>>
}

export const PLAIN: Distribution = {
  label: 'containerd',
  config: '/etc/containerd/config.toml',
  hosts: '/etc/containerd/certs.d',
  program: 'containerd',
  client: ['ctr'],
  socket: '/run/containerd/containerd.sock',
  service: 'containerd',
}

/** Talos runs one containerd for its own services, and this one for Kubernetes. Only the directory of its hosts files is writable. */
export const TALOS: Distribution = { ...PLAIN, config: '/etc/cri/containerd.toml', hosts: '/etc/cri/conf.d/hosts' }

/** k0s writes its file anew at each start, unless the line `k0s_managed=true` was removed (its manual, "Runtime"). */
export async function k0sOf(machine: Machine): Promise<Distribution> {
  const config = '/etc/k0s/containerd.toml'
  const isManaged = (await machine.read(config))?.includes('k0s_managed=true') ?? true
  const isController = machine.isFile('/etc/systemd/system/k0scontroller.service')
  return {
    label: 'containerd of k0s',
    config,
    hosts: '/etc/k0s/containerd.d/certs.d',
    program: '/var/lib/k0s/bin/containerd',
    client: ['k0s', 'ctr'],
    socket: '/run/k0s/containerd.sock',
    service: isController ? 'k0scontroller' : 'k0sworker',
    dropIns: isManaged ? '/etc/k0s/containerd.d' : undefined,
  }
}

/** MicroK8s makes its file from a template at each start. `current` leads to the data of the snap's revision, also after an update. */
export function microk8sOf(machine: Machine): Distribution {
  const [data, common] = ['/var/snap/microk8s/current', '/var/snap/microk8s/common']
  const template = `${data}/args/containerd-template.toml`
  return {
    label: 'containerd of MicroK8s',
    config: machine.isFile(template) ? template : `${data}/args/containerd.toml`,
    hosts: `${data}/args/certs.d`,
    program: '/snap/microk8s/current/bin/containerd',
    client: ['/snap/microk8s/current/bin/ctr'],
    socket: `${common}/run/containerd.sock`,
    service: 'snap.microk8s.daemon-containerd',
    variables: { SNAP_DATA: data, SNAP_COMMON: common },
  }
}

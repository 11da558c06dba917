/** Installs the other programs that a tier needs. A test whose program is missing is skipped, and says so. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { runChild } from './child.ts'

/** Commands, and the packages that bring them. */
type Packages = Readonly<Record<string, string>>

export interface Programs {
  readonly debian: Packages
  /** Debian packages that bring a service, or depend on one. */
  readonly services: Packages
  /**
   * Programs that Debian lacks, installed from conda-forge into .work/. Where tests need a second version of a program, its key ends
   * with the version's number: `helm3`.
   */
  readonly conda: Packages
}

const NAMESPACES = { ip: 'iproute2', nsenter: 'util-linux' }
/** test/testing/engine-host.ts runs a registry and podman. */
const ENGINE_HOST = { openssl: 'openssl', 'docker-registry': 'docker-registry', podman: 'podman', runc: 'runc', curl: 'curl' }
const COMPRESSORS = { pigz: 'pigz', 'libdeflate-gzip': 'libdeflate-tools', zstd: 'zstd', 'ctr-remote': 'stargz-snapshotter' }
const SHELLS = { zsh: 'zsh', fish: 'fish', man: 'man-db', groff: 'groff-base', mandoc: 'mandoc' }
const ENGINES = { skopeo: 'skopeo', containerd: 'containerd', dockerd: 'docker.io', gpg: 'gnupg' }
const PLAYERS = { ffmpeg: 'ffmpeg', mpv: 'mpv', cvlc: 'vlc-bin vlc-plugin-base', chromium: 'chromium' }
const SERVERS = { serf: 'serf', etcd: 'etcd-server', promtool: 'prometheus', nginx: 'nginx-light', vsftpd: 'vsftpd' }
const SSHD = { '/usr/sbin/sshd': 'openssh-server' }
const AVAHI = { 'avahi-daemon': 'avahi-daemon', 'avahi-browse': 'avahi-utils', 'dbus-daemon': 'dbus-daemon' }

export const STORM_PROGRAMS: Programs = {
  debian: { ...NAMESPACES, nft: 'nftables', rsync: 'rsync', sudo: 'sudo', 'mkfs.ext4': 'e2fsprogs' },
  services: SSHD,
  conda: {},
}

/** One test has hosts with these tools, and checks the scripts that they are sent. */
export const FEATURES_PROGRAMS: Programs = {
  debian: { shellcheck: 'shellcheck', busybox: 'busybox-static', curl: 'curl', wget: 'wget' },
  services: {},
  conda: {},
}

export const INTEROP_PROGRAMS: Programs = {
  debian: {
    ...NAMESPACES,
    ...COMPRESSORS,
    ...SHELLS,
    xfs_io: 'xfsprogs',
    btrfs: 'btrfs-progs',
    ansible: 'ansible-core',
    ssh: 'openssh-client',
  },
  services: { ...ENGINE_HOST, ...ENGINES, ...PLAYERS, ...SERVERS },
  conda: { minio: 'minio-server', hf: 'huggingface_hub hf-xet pip', uv: 'uv' },
}

export const INSTALL_PROGRAMS: Programs = {
  debian: { ...NAMESPACES, mmdebstrap: 'mmdebstrap', shellcheck: 'shellcheck', wget: 'wget', nft: 'nftables', sudo: 'sudo' },
  services: { ...ENGINE_HOST, ...SSHD, etcd: SERVERS.etcd },
  conda: { helm: 'kubernetes-helm', 'kube-apiserver': 'kubernetes-server', actionlint: 'actionlint' },
}

export const KUBERNETES_PROGRAMS: Programs = {
  debian: {
    ...NAMESPACES,
    mmdebstrap: 'mmdebstrap',
    iptables: 'iptables',
    dnsmasq: 'dnsmasq-base',
    '/usr/lib/cni/ptp': 'containernetworking-plugins',
  },
  services: { ...ENGINE_HOST, skopeo: ENGINES.skopeo, containerd: ENGINES.containerd, busybox: 'busybox-static' },
  conda: {
    helm: 'kubernetes-helm',
    kubelet: 'kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 etcd',
  },
}

/** One of these tests has a cluster of Kubernetes. */
export const PACKAGES_PROGRAMS: Programs = {
  debian: { ...KUBERNETES_PROGRAMS.debian, 'qemu-aarch64': 'qemu-user', rpmbuild: 'rpm', wine: 'wine wine64' },
  services: KUBERNETES_PROGRAMS.services,
  conda: { ...KUBERNETES_PROGRAMS.conda, helm3: 'kubernetes-helm=3', act: 'act' },
}

export const TESTBED_PROGRAMS: Programs = {
  debian: {
    ...NAMESPACES,
    tc: 'iproute2',
    nft: 'nftables',
    ping: 'iputils-ping',
    curl: 'curl',
    jq: 'jq',
    busybox: 'busybox-static',
    'ld-musl-config': 'musl',
    setfacl: 'acl',
    setcap: 'libcap2-bin',
    tinyproxy: 'tinyproxy-bin',
    sudo: 'sudo',
    rsync: 'rsync',
    'ansible-inventory': 'ansible-core',
    openssl: 'openssl',
  },
  services: { ...AVAHI, serf: 'serf', ffmpeg: 'ffmpeg', podman: 'podman', ...SSHD },
  conda: {},
}

const INSTALL_LIMIT_MS = 20 * 60_000

/** Whether apt's lists could be fetched. One attempt serves all stages. */
let hasLists: Promise<boolean> | undefined

/** Installs the programs that are missing, as far as this machine allows. */
export async function installPrograms(root: string, needs: readonly Programs[]): Promise<void> {
  const all = (kind: keyof Programs): [string, string][] => needs.flatMap((programs) => Object.entries(programs[kind]))
  // Debian starts a service when it installs one, and tests should leave no daemon behind. So services are installed only where
  // policy-rc.d forbids their start, as it does in containers.
  const wanted = [...all('debian'), ...(existsSync('/usr/sbin/policy-rc.d') ? all('services') : [])]
  const missing = [...new Set(wanted.flatMap(([command, names]) => (isCommand(command) ? [] : names.split(' '))))]
  if (missing.length > 0 && process.getuid?.() === 0 && isCommand('apt-get')) {
    hasLists ??= setUp(root, 'apt-get', ['-qq', '-oAcquire::Languages=none', 'update'])
    if (await hasLists) await setUp(root, 'apt-get', ['-qq', 'install', '-y', '--no-install-recommends', ...missing])
  }
  for (const [command, names] of all('conda')) {
    const folder = path.join(root, '.work', command)
    if (existsSync(path.join(folder, 'bin', command.replace(/\d+$/, ''))) || isCommand(command) || !isCommand('micromamba')) continue
    await setUp(root, 'micromamba', ['create', '-q', '-y', '-p', folder, '--override-channels', '-c', 'conda-forge', ...names.split(' ')])
  }
}

export function isCommand(name: string): boolean {
  return (process.env['PATH'] ?? '').split(':').some((folder) => existsSync(path.resolve(folder, name)))
}

async function setUp(root: string, command: string, args: readonly string[]): Promise<boolean> {
  process.stdout.write(`set-up: ${command} ${args.join(' ')}\n`)
  const env = { DEBIAN_FRONTEND: 'noninteractive' }
  const { status, output } = await runChild(command, args, { cwd: root, env, limitMs: INSTALL_LIMIT_MS })
  if (status !== 0) process.stdout.write(`!! ${command} failed, so tests that need its programs are skipped:\n${output.slice(-2000)}\n`)
  return status === 0
}

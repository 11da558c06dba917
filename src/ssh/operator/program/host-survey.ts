/** Asks a host for the program that it has, and for its system and tools. The scripts print lines of the form `key=value`. */
import { fail, type PolycastError } from '../../../system/errors.ts'
import { shellWord } from '../../../core/lib/escaped-text.ts'
import { canRunProgram } from '../../../core/lib/runtime/node-versions.ts'
import { FILE_LIST, ROOT_PREFIX } from '../../shared/cache-layout.ts'
import { IS_SAFE_POLYCAST } from '../../shared/safe-programs.ts'
import type { Processor } from './pinned-packages.ts'
import type { TimedShell } from './timed-shell.ts'

/** A version in a host's cache. */
export interface CachedVersion {
  readonly folder: string
  readonly isExecutable: boolean
}

export interface Survey {
  /** `system` and `machine` are as `uname` prints them. */
  readonly system: string
  readonly machine: string
  /** The address at which ssh has reached the host. */
  readonly address: string
  /** The possible roots of the cache, the best first. */
  readonly roots: readonly string[]
  readonly cached: CachedVersion | undefined
  /** The names of the files beside the cached version. */
  readonly held: readonly string[]
  readonly hasPolycast: boolean
}

export interface HostFacts extends Survey {
  readonly name: string
  readonly processor: Processor
  readonly libc: 'gnu' | 'musl'
  /** The N of glibc 2.N, if the host tells it. */
  readonly glibcMinor: number | undefined
  /** As `node -v` prints it; empty without a Node that runs. */
  readonly nodeVersion: string
  /** The programs and abilities that `EXAMINATION` has found. */
  readonly tools: ReadonlySet<string>
}

/**
 * A shell test that `$root` is a real directory that only this user can access. In /tmp, any other user could have created a folder or a
 * link with that name first.
 */
export const IS_PRIVATE = '{ [ -O "$root" ] && case $(ls -ldn "$root") in drwx--[-S]---*) ;; *) false ;; esac; }'

const PROCESSORS: Readonly<Record<string, Processor>> = { x86_64: 'x64', aarch64: 'arm64', arm64: 'arm64' }
const MIN_GLIBC_MINOR = 28

/**
 * Lists the usual places for the cache. A missing home directory is skipped rather than created, because its disk may not be mounted yet.
 */
const USUAL_BASES = `
set -- /var/tmp "\${TMPDIR:-/tmp}" /tmp /dev/shm
case $XDG_CACHE_HOME in /*) set -- "$XDG_CACHE_HOME" "$@" ;; *) [ ! -d "$HOME" ] || set -- "$HOME/.cache" "$@" ;; esac`

/** The loader that Node's builds for glibc name. It is missing on NixOS, in appliances, and in a 32-bit system on a 64-bit kernel. */
const LOADERS: Readonly<Record<Processor, string>> = { x64: '/lib64/ld-linux-x86-64.so.2', arm64: '/lib/ld-linux-aarch64.so.1' }

/**
 * Without arguments, glibc's loader prints its usage or asks for a program. NixOS has a stand-in at its path, which does neither.
 * A system with glibc may have musl's loader too, so that one counts last.
 */
const EXAMINATION = `
case $($loader 2>&1) in *'Usage: ld.so'* | *'missing program name'*) ;; *) loader=; echo tool=no-loader ;; esac
unset NODE_OPTIONS
for tool in gzip curl wget bash sha256sum shasum openssl; do command -v $tool >/dev/null && echo tool=$tool; done
dd iflag=fullblock count=0 && echo tool=dd
[ "$(printf ab | { head -c 1; cat; })" = ab ] && echo tool=head
case $(wget --version) in GNU*) echo tool=gnu-wget ;; esac
echo "node=$(node -v)"
echo libc=$(getconf GNU_LIBC_VERSION || ldd --version 2>&1 || [ -n "$loader" ] || ls /lib/ld-musl-$(uname -m).so.1)
libraries=$(PATH=$PATH:/sbin:/usr/sbin; ldconfig -p)
case $libraries in *'libatomic.so.1 (libc6,'*) echo tool=libatomic ;; esac
case $libraries in
  *libstdc++.so.6*) ;;
  *libc.so.6*) [ -n "$LD_LIBRARY_PATH" ] || echo tool=no-libstdc++ ;;
esac`

/**
 * Looks for a version of one of the `builds`. A version counts if no file of its list is missing or has changed since. This runs for
 * every command, so it starts only three programs, except for root. Errors: host-unfit, ssh-lost.
 */
export async function surveyHost(shell: TimedShell, builds: readonly string[], cacheFolder: string | undefined): Promise<Survey> {
  const script = String.raw`
set -- $(uname -sm); machine=$2; user=$(id -u); found=
printf '%s\n' "system=$1" "machine=$2" "connection=$SSH_CONNECTION"
program=$(command -v polycast) && ${IS_SAFE_POLYCAST} && echo polycast=yes
is_whole() {
  while read -r file; do [ -f "$version/$file" ] && ! [ "$version/$file" -nt "$version/${FILE_LIST}" ] || return; done
}
${cacheFolder === undefined ? USUAL_BASES : `set -- ${shellWord(cacheFolder)}`}
for root do
  case $root in /*) ;; *) root=$PWD/$root ;; esac
  root=$root/${ROOT_PREFIX}$user
  printf 'root=%s\n' "$root"
  [ -z "$found" ] && ${IS_PRIVATE} || continue
  for version in ${builds.map((build) => `"$root/${build}-$machine"-*`).join(' ')}; do
    [ -s "$version/${FILE_LIST}" ] && is_whole <"$version/${FILE_LIST}" && read -r found <"$version/${FILE_LIST}" || continue
    [ -z "$trusted_uid" ] || [ -z "$(unsafe "$version/node")" ] || continue
    printf '%s\n' "version=$version" "kind=$found"
    (cd "$root" && printf 'held=%s\n' node-* app-* polycast-*)
    break
  done
done`
  const values = await ask(shell, 'the search for its cached program', script)
  const [folder] = values('version')
  return {
    system: values('system').join(),
    machine: values('machine').join(),
    address: values('connection').join().split(' ')[2] ?? '',
    roots: [...new Set(values('root'))],
    cached: folder === undefined ? undefined : { folder, isExecutable: values('kind').includes('polycast') },
    held: values('held'),
    hasPolycast: values('polycast').length > 0,
  }
}

/** Errors: host-unfit, ssh-lost. */
export async function examineHost(shell: TimedShell, survey: Survey): Promise<HostFacts> {
  const { system, machine } = survey
  const processor = PROCESSORS[machine]
  if (system !== 'Linux' || processor === undefined) {
    const reason = system === '' ? 'uname does not run there' : `it is ${system} on ${machine}`
    throw fail('host-unfit', { host: shell.name, reason, variant: 'system' })
  }
  const values = await ask(shell, 'the search for its Node and its tools', `\nloader=${LOADERS[processor]}${EXAMINATION}`)
  const libc = values('libc').join()
  const [, minor] = /libc\b.*? 2\.(\d+)/i.exec(libc) ?? []
  return {
    ...{ ...survey, name: shell.name, processor },
    libc: libc.includes('musl') ? 'musl' : 'gnu',
    glibcMinor: minor === undefined ? undefined : Number(minor),
    nodeVersion: /^v\d+\.\d+\.\d+/.exec(values('node').join())?.[0] ?? '',
    tools: new Set(values('tool')),
  }
}

export function hasFitNode({ nodeVersion }: HostFacts): boolean {
  return canRunProgram(nodeVersion.slice(1))
}

/** If a Node brought from another machine could not start on this host, returns the error that says why. */
export function whyNoRuntime({ name: host, libc, glibcMinor = Infinity, nodeVersion, tools }: HostFacts): PolycastError | undefined {
  const node = nodeVersion === '' ? 'no Node' : `only Node ${nodeVersion.slice(1)}`
  if (libc === 'musl') return fail('host-unfit', { host, reason: `it has musl in place of glibc, and ${node}`, variant: 'musl' })
  if (glibcMinor < MIN_GLIBC_MINOR)
    return fail('host-unfit', { host, reason: `it has glibc 2.${glibcMinor}, and ${node}`, variant: 'glibc' })
  if (tools.has('no-loader'))
    return fail('host-unfit', { host, reason: `it has no loader of glibc for 64 bits, and ${node}`, variant: 'loader' })
  return tools.has('no-libstdc++') ? fail('host-unfit', { host, reason: 'it has no libstdc++', variant: 'library' }) : undefined
}

async function ask(shell: TimedShell, step: string, script: string): Promise<(key: string) => string[]> {
  const lines = (await shell.run(step, `exec 2>/dev/null${script}`)).output.split('\n')
  return (key) => lines.filter((line) => line.startsWith(`${key}=`)).map((line) => line.slice(key.length + 1))
}

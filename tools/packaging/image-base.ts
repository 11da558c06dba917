/**
 * The files under the executable in the container image: Debian's C and C++ libraries, and BusyBox as the shell of hooks and event
 * handlers. mmdebstrap fetches and unpacks them without running any, so it works for both processors and needs no root.
 */
import { chmod, mkdir, readdir, rm, symlink } from 'node:fs/promises'
import path from 'node:path'
import { putFile } from './file-tree.ts'
import { keptFolder } from './kept-folder.ts'
import { runProgram } from './run-program.ts'
import { ARCHITECTURES, type Architecture } from './runtime.ts'

/** The release of Debian that the image is made of. */
export const DEBIAN_SUITE = 'bookworm'

const PACKAGES = ['libc6', 'libstdc++6', 'busybox', 'base-files']
const COMMANDS = `awk basename cat chmod chown chroot cp cut date df dirname du echo env find grep gzip head id kill ln ls mkdir mktemp
  mv ps readlink rm sed sh sha256sum sleep sort stat tail tar tee test timeout touch tr wc wget xargs`.split(/\s+/)
const UNUSED = ['var/cache', 'var/lib/apt', 'var/log', 'etc/apt', 'etc/hostname', 'etc/resolv.conf', 'etc/fstab', 'dev', 'usr/share/man']

/** Scanners of images learn the packages' versions from one file for each, as in distroless images. */
const RECORD_PACKAGES = `cd "$1" && mkdir -p var/lib/dpkg/status.d && for deb in var/cache/apt/archives/*.deb; do
  dpkg-deb --field "$deb" > "var/lib/dpkg/status.d/$(dpkg-deb --field "$deb" Package)"; done`

/**
 * Returns a folder in .work/ with the image's libraries and shell. With `mayReuse`, the folder of an earlier build is returned, although
 * Debian may have fixed a library since.
 */
export async function imageBase(root: string, architecture: Architecture, mayReuse: boolean): Promise<string> {
  const base = path.join(root, '.work', `image-base-${DEBIAN_SUITE}-${architecture}`)
  if (!mayReuse) await rm(base, { recursive: true, force: true })
  return keptFolder(base, (draft) => makeBase(draft, architecture))
}

async function makeBase(draft: string, architecture: Architecture): Promise<void> {
  await runProgram('mmdebstrap', [
    ...['--mode=chrootless', '--variant=extract', `--architectures=${ARCHITECTURES[architecture]}`, `--include=${PACKAGES.join()}`],
    ...['--skip=check/qemu,check/chrootless', `--extract-hook=${RECORD_PACKAGES}`, DEBIAN_SUITE, draft],
  ])
  const at = (name: string): string => path.join(draft, name)
  const characterSets = (await readdir(at('usr/lib'))).filter((name) => name.endsWith('-linux-gnu')).map((name) => `usr/lib/${name}/gconv`)
  for (const name of [...UNUSED, ...characterSets]) await rm(at(name), { recursive: true, force: true })
  for (const command of COMMANDS) await symlink('busybox', at(`bin/${command}`))
  await putFile(at('etc/passwd'), 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/nonexistent:/bin/false\n')
  await putFile(at('etc/group'), 'root:x:0:\nnogroup:x:65534:\n')
  await putFile(at('etc/nsswitch.conf'), 'passwd: files\ngroup: files\nhosts: files dns\n')
  // A new volume takes the mode of the folder that it is mounted on. Mode 1777 lets the agent run as any user.
  for (const name of ['tmp', 'var/lib/polycast']) {
    await mkdir(at(name), { recursive: true })
    await chmod(at(name), 0o1777)
  }
}

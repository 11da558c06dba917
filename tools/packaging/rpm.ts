/** The rpm: the same files and service as the deb, packed by rpmbuild from deploy/rpm/polycast.spec. */
import { copyFile, mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import type { Output } from './deb.ts'
import type { Executable } from './executable.ts'
import { putFile } from './file-tree.ts'
import { runProgram } from './run-program.ts'
import { layOutSystem, systemVersion, withSharedSteps } from './system-package.ts'

const RPM_ARCHITECTURES = { x64: 'x86_64', arm64: 'aarch64' } as const
const FOLDERS = { units: 'usr/lib/systemd/system', zshCompletions: 'usr/share/zsh/site-functions' }

/** Builds the package, and returns its path. Nothing is compiled, so any machine builds it for either processor. */
export async function buildRpm(root: string, executable: Executable, { out, scratch, isQuick }: Output): Promise<string> {
  const top = await mkdtemp(path.join(scratch, 'rpm-'))
  const [tree, spec] = [path.join(top, 'tree'), path.join(top, 'polycast.spec')]
  await layOutSystem(root, executable, tree, FOLDERS)
  await putFile(spec, await withSharedSteps(root, 'deploy/rpm/polycast.spec'))
  const { version, license, description } = executable.manifest
  const architecture = RPM_ARCHITECTURES[executable.architecture]
  const name = `polycast-${version}-1.${architecture}.rpm`
  const macros = {
    polycast_version: systemVersion(version),
    polycast_license: license,
    polycast_description: description,
    polycast_tree: tree,
    _topdir: top,
    _tmppath: top,
    _dbpath: top,
    _rpmdir: top,
    _rpmfilename: name,
    _buildhost: 'localhost',
    _binary_payload: isQuick ? 'w0.ufdio' : 'w6.xzdio',
  }
  const definitions = Object.entries(macros).flatMap(([macro, value]) => ['--define', `${macro} ${value}`])
  await runProgram('rpmbuild', ['-bb', '--target', `${architecture}-linux`, ...definitions, spec])
  await copyFile(path.join(top, name), path.join(out, name))
  await rm(top, { recursive: true })
  return path.join(out, name)
}

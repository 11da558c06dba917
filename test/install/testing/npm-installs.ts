/** The npm package as tarballs and release tags in two versions, and the tests that each version of npm gets. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { putFile, readJson } from '../../../tools/packaging/file-tree.ts'
import { packTarball, stagePackage, tagRelease } from '../../../tools/packaging/npm-package.ts'
import { runProgram } from '../../../tools/packaging/run-program.ts'
import { BareHosts } from '../../testing/bare-hosts.ts'
import { Cluster, until } from '../../testing/cluster.ts'
import { Sender } from './sender.ts'
import { NEXT_VERSION, ROOT, smallCopy, VERSION } from './versions.ts'

export const NPM_VERSIONS = ['10.9.11', '11.19.1'] as const
const QUIETLY = ['--no-audit', '--no-fund', '--prefer-offline']

export const scratch: string = mkdtempSync(path.join(tmpdir(), 'polycast-npm-'))
after(() => rmSync(scratch, { recursive: true, force: true }))
// `npm test` passes its settings on by variables, its prefix among them. The user's settings of git could sign commits or run hooks.
for (const name of Object.keys(process.env)) if (/^npm_(?!config_(?:registry|cache|userconfig)$)/.test(name)) delete process.env[name]
for (const who of ['AUTHOR', 'COMMITTER']) Object.assign(process.env, { [`GIT_${who}_NAME`]: 'T', [`GIT_${who}_EMAIL`]: 't@example.org' })
process.env['GIT_CONFIG_GLOBAL'] = '/dev/null'
// The repositories are local and short-lived, so compression would only cost time.
Object.assign(process.env, { GIT_CONFIG_COUNT: '1', GIT_CONFIG_KEY_0: 'core.compression', GIT_CONFIG_VALUE_0: '0' })

export const manifest: { dependencies: object; devDependencies: object } = await readJson(path.join(ROOT, 'package.json'))
export const staged: string = path.join(scratch, 'staged')
await stagePackage(ROOT, staged)
const wholeTarball = await packTarball(staged, mkdtempSync(path.join(scratch, 'whole-')))

const small = (version: string): Promise<string> => smallCopy(staged, path.join(scratch, version), version)
const [smallFirst, smallNext] = [await small(VERSION), await small(NEXT_VERSION)]
const tarballs = [wholeTarball, await packTarball(smallNext, scratch)]
const releases = await commitAll(mkdtempSync(path.join(scratch, 'releases-')))
export const tags: string[] = []
for (const folder of [smallFirst, smallNext]) tags.push(`git+file://${releases}#${await tagRelease(folder, releases, scratch)}`)

/** A repository with this clone's scripts and a stand-in for the built command. It has no dependencies, which npm would fetch first. */
const onlyScripts = path.join(scratch, 'only-scripts')
cpSync(path.join(ROOT, 'tools'), path.join(onlyScripts, 'tools'), { recursive: true })
await putFile(
  path.join(onlyScripts, 'package.json'),
  JSON.stringify({ ...manifest, dependencies: {}, devDependencies: {}, optionalDependencies: {} }),
)
await putFile(path.join(onlyScripts, 'dist/bundle/polycast.cjs'), '#!/bin/sh\necho installed\n', 0o755)
await commitAll(onlyScripts)

export function only(packages: object, isKept: (name: string) => boolean): object {
  return Object.fromEntries(Object.entries(packages).filter(([name]) => isKept(name)))
}

/** Makes a repository of a folder, with one commit. Returns the folder. */
export async function commitAll(folder: string): Promise<string> {
  for (const args of [['init'], ['add', '--all'], ['commit', '--allow-empty', '-m', 'sources']])
    await runProgram('git', args, { cwd: folder })
  return folder
}

type Npm = (cwd: string, ...args: string[]) => Promise<string>

/** Returns a function that runs the given version of npm. That npm is installed into .work/ at its first use. */
export async function npmOf(version: string): Promise<Npm> {
  const prefix = path.join(ROOT, '.work', `npm-${version}`)
  const main = path.join(prefix, 'node_modules/npm/bin/npm-cli.js')
  if (!existsSync(main)) await runProgram('npm', ['install', '--prefix', prefix, '--no-save', ...QUIETLY, `npm@${version}`])
  return (cwd, ...args) => runProgram(process.execPath, [main, ...args, ...QUIETLY], { cwd })
}

/** Delivers to an agent of the installed `command`, upgrades it in the middle of a transfer, and removes it. */
export async function useAndUpgrade(
  t: TestContext,
  command: string,
  upgrade: () => Promise<unknown>,
  remove: () => Promise<unknown>,
): Promise<void> {
  assert.equal(await runProgram(command, ['--version']), `${VERSION}\n`)
  if (process.platform === 'linux') {
    const hosts = new BareHosts(t)
    await hosts.deliver(command, [hosts.add('a', { tools: ['node'] })])
  }
  const cluster = await Cluster.open(t)
  const source = await cluster.start('s')
  const member = await cluster.start('m', { main: command, join: [source], flags: ['--drain-timeout', '10m'] })
  const sender = new Sender(cluster, source, 'm', member.received(''))
  await sender.sees(VERSION)
  await sender.deliver('first')

  const finish = await sender.beginSlowly('second')
  // npm replaces files that a running agent may still load, so the agent stops first.
  const stopped = member.end('SIGTERM')
  await until('the old agent waits', () => member.logged('waiting for transfers').length > 0)
  await finish()
  await stopped
  await upgrade()
  await member.start()
  await sender.sees(NEXT_VERSION)

  await member.end('SIGTERM')
  await remove()
  assert.deepEqual(readdirSync(path.dirname(command)), [])
  await sender.assertKept('first')
}

const WAYS = [
  { name: 'the tarball', specs: tarballs },
  { name: 'a release tag', specs: tags },
] as const

/**
 * Declares the tests of global installations for one of `NPM_VERSIONS`. Each npm installs both ways. Each way is delivered to and
 * upgraded with one npm only, since the installed files are the same.
 */
export function testGlobalInstalls(index: 0 | 1): void {
  const version = NPM_VERSIONS[index]
  const [used, other] = [WAYS[index], WAYS[1 - index]!]
  test(`npm ${version} installs ${used.name} globally, upgrades it during a transfer and removes it, and installs ${other.name}`, async (t) => {
    const npm = await npmOf(version)
    const prefix = mkdtempSync(path.join(scratch, 'prefix-'))
    const command = path.join(prefix, 'bin/polycast')
    const globally = (...args: string[]): Promise<string> => npm(scratch, ...args, '--global', '--prefix', prefix)
    await globally('install', used.specs[0]!)
    await useAndUpgrade(
      t,
      command,
      () => globally('install', used.specs[1]!),
      () => globally('uninstall', 'polycast'),
    )
    await globally('install', other.specs[1]!)
    assert.match(await runProgram(command, ['agent', '--print-config']), /^name: /m)
    for (const file of ['share/man/man1/polycast.1', 'lib/node_modules/polycast/deploy/debian/polycast.service'])
      assert.ok(existsSync(path.join(prefix, file)), file)
  })

  test(`when npm ${version} is asked to install a branch globally, the refusal names two commands that do install it`, async () => {
    const [npm, prefix] = [await npmOf(version), mkdtempSync(path.join(scratch, 'prefix-'))]
    const globally = index === 0 ? '--global' : '--location=global'
    const refusal = await npm(prefix, 'install', globally, '--prefix', prefix, `git+file://${onlyScripts}`).catch(String)
    const [, url, tarball] = /npm pack '(.*)'\n.*npm install -g (.*)/.exec(refusal) ?? assert.fail(refusal)
    await npm(prefix, 'pack', url!)
    await npm(prefix, 'install', '-g', tarball!, '--prefix', prefix)
    assert.equal(await runProgram(path.join(prefix, 'bin/polycast'), []), 'installed\n')
  })
}

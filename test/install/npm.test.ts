/** Installing with npm: globally from the tarball and from a release tag, and into a project from the repository's URL. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { filesBelow, putFile, readJson } from '../../tools/packaging/file-tree.ts'
import { packTarball, stagePackage, tagRelease } from '../../tools/packaging/npm-package.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { Cluster, until } from '../testing/cluster.ts'
import { Sender } from './testing/sender.ts'
import { copyWith, NEXT_VERSION, ROOT, VERSION } from './testing/versions.ts'

const NPM_VERSIONS = ['10.9.11', '11.19.1']
const QUIETLY = ['--no-audit', '--no-fund', '--prefer-offline']

const scratch = mkdtempSync(path.join(tmpdir(), 'polycast-npm-'))
after(() => rmSync(scratch, { recursive: true, force: true }))
// `npm test` passes its settings on by variables, its prefix among them. The user's settings of git could sign commits or run hooks.
for (const name of Object.keys(process.env)) if (/^npm_(?!config_(?:registry|cache|userconfig)$)/.test(name)) delete process.env[name]
for (const who of ['AUTHOR', 'COMMITTER']) Object.assign(process.env, { [`GIT_${who}_NAME`]: 'T', [`GIT_${who}_EMAIL`]: 't@example.org' })
process.env['GIT_CONFIG_GLOBAL'] = '/dev/null'

/** A repository with the sources of this clone as they are now, and a release tag for each version. */
const repository = path.join(scratch, 'repository')
await runProgram('git', ['init', '--quiet', repository])
const git = (...args: string[]): Promise<string> => runProgram('git', ['-C', repository, ...args])
await git(`--work-tree=${ROOT}`, 'add', '--all')
await git('commit', '--quiet', '-m', 'sources')
const staged = path.join(scratch, VERSION)
await stagePackage(ROOT, staged)
// An installation's time goes to its thousands of files. So the next version has only the bundled command, and the addons that it loads.
const manifest = await readJson<{ dependencies: object }>(path.join(ROOT, 'package.json'))
const dependencies = Object.fromEntries(Object.entries(manifest.dependencies).filter(([name]) => name.startsWith('@napi-rs/')))
const isOfCommand = (file: string): boolean => !/^dist\/(?!bundle|dashboard)/.test(path.relative(staged, file))
const versions = [staged, await copyWith(staged, path.join(scratch, NEXT_VERSION), { version: NEXT_VERSION, dependencies }, isOfCommand)]
const tarballs = await Promise.all(versions.map((folder) => packTarball(folder, scratch)))
const tags: string[] = []
for (const folder of versions) tags.push(`git+file://${repository}#${await tagRelease(folder, repository, scratch)}`)
// Each installation clones the repository, and git would compress all loose objects each time.
await git('repack', '-adq', '--window=0')

/** A repository with the scripts of this clone and no dependencies. npm would fetch them all before it runs a script. */
const onlyScripts = path.join(scratch, 'only-scripts')
cpSync(path.join(ROOT, 'tools'), path.join(onlyScripts, 'tools'), { recursive: true })
await putFile(
  path.join(onlyScripts, 'package.json'),
  JSON.stringify({ ...manifest, dependencies: {}, devDependencies: {}, optionalDependencies: {} }),
)
for (const args of [['init'], ['add', '--all'], ['commit', '-m', 'scripts']]) await runProgram('git', args, { cwd: onlyScripts })

type Npm = (cwd: string, ...args: string[]) => Promise<string>

/** That version of npm, which is kept in .work/. */
async function npmOf(version: string): Promise<Npm> {
  const prefix = path.join(ROOT, '.work', `npm-${version}`)
  const main = path.join(prefix, 'node_modules/npm/bin/npm-cli.js')
  if (!existsSync(main)) await runProgram('npm', ['install', '--prefix', prefix, '--no-save', ...QUIETLY, `npm@${version}`])
  return (cwd, ...args) => runProgram(process.execPath, [main, ...args, ...QUIETLY], { cwd })
}

/** Delivers to an agent of the installed `command`, upgrades it in the middle of a transfer, and removes it. */
async function useAndUpgrade(
  t: TestContext,
  command: string,
  upgrade: () => Promise<unknown>,
  remove: () => Promise<unknown>,
): Promise<void> {
  assert.equal(await runProgram(command, ['--version']), `${VERSION}\n`)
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

// Each npm installs both ways. Each way is delivered to and upgraded once, since the installed files are the same.
for (const [index, version] of NPM_VERSIONS.entries()) {
  const [used, other] = [WAYS[index]!, WAYS[1 - index]!]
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

  test(`npm ${version} is told to use a tag where it would install a branch globally, and leave no command`, async () => {
    const prefix = mkdtempSync(path.join(scratch, 'prefix-'))
    const installing = (await npmOf(version))(scratch, 'install', '--global', '--prefix', prefix, `git+file://${onlyScripts}`)
    await assert.rejects(installing, /npm cannot install a branch globally\. Name a release tag/)
  })
}

test('a project installs the URL of the repository, and has the command and the libraries', async (t) => {
  const npm = await npmOf(NPM_VERSIONS.at(-1)!)
  const project = path.join(scratch, 'project')
  await putFile(path.join(project, 'package.json'), '{}')
  await npm(project, 'install', `git+file://${repository}`)
  assert.deepEqual(await filesBelow(path.join(project, 'node_modules/polycast/dist')), await filesBelow(path.join(staged, 'dist')))
  await runProgram(process.execPath, ['--input-type=module', '-e', "import 'polycast/content'; import 'polycast/topics'"], { cwd: project })
  await useAndUpgrade(
    t,
    path.join(project, 'node_modules/.bin/polycast'),
    () => npm(project, 'install', `polycast@${tags[1]}`),
    () => npm(project, 'uninstall', 'polycast'),
  )
})

test('a release tag moves no branch, and is never replaced', async () => {
  assert.equal(await git('log', '--format=%s'), 'sources\n')
  await assert.rejects(tagRelease(staged, repository, scratch), /already exists/)
})

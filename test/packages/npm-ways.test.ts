/** Installing with the newest npm: globally, and into a project from the repository's URL. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, mkdirSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { filesBelow, putFile, readJson } from '../../tools/packaging/file-tree.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { ROOT } from '../install/testing/versions.ts'
import {
  commitAll,
  manifest,
  NPM_VERSIONS,
  npmOf,
  only,
  scratch,
  staged,
  tags,
  testGlobalInstalls,
  useAndUpgrade,
} from '../install/testing/npm-installs.ts'

/** Dependencies for development that no build needs. */
const TOOLS_OF_CHECKS = /^(?:assemblyscript|hls\.js|knip|kubernetes-models|mpegts\.js|oxfmt|oxlint.*|playwright-core)$/

testGlobalInstalls(1)

test('a project installs the URL of the repository, and has the command and the libraries', async (t) => {
  const npm = await npmOf(NPM_VERSIONS[1])
  const project = path.join(scratch, 'project')
  await putFile(path.join(project, 'package.json'), '{}')
  await npm(project, 'install', `git+file://${await repositoryOfSources()}`)
  assert.deepEqual(await filesBelow(path.join(project, 'node_modules/polycast/dist')), await filesBelow(path.join(staged, 'dist')))
  await runProgram(process.execPath, ['--input-type=module', '-e', "import 'polycast/content'; import 'polycast/topics'"], { cwd: project })
  await useAndUpgrade(
    t,
    path.join(project, 'node_modules/.bin/polycast'),
    () => npm(project, 'install', `polycast@${tags[1]}`),
    () => npm(project, 'uninstall', 'polycast'),
  )
})

/**
 * A repository with the sources of this clone as they are now. It leaves out work that the set-up of all checks has done on the same files:
 * installing the tools of other checks, checking types, and compiling most tests. The tests of the CLI stay, for npm to leave them out.
 */
async function repositoryOfSources(): Promise<string> {
  const folder = path.join(scratch, 'sources')
  const listed = await runProgram('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { cwd: ROOT })
  for (const file of listed.split('\0').filter((name) => name !== '' && !/^(?:test|bench)\/|^src\/(?!cli\/).*\.test\.ts$/.test(name)))
    if (existsSync(path.join(ROOT, file))) {
      mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
      copyFileSync(path.join(ROOT, file), path.join(folder, file))
    }
  const devDependencies = only(manifest.devDependencies, (name) => !TOOLS_OF_CHECKS.test(name))
  await putFile(path.join(folder, 'package.json'), JSON.stringify({ ...manifest, devDependencies }))
  const { compilerOptions } = await readJson<{ compilerOptions: object }>(path.join(ROOT, 'tsconfig.base.json'))
  await putFile(path.join(folder, 'tsconfig.base.json'), JSON.stringify({ compilerOptions: { ...compilerOptions, noCheck: true } }))
  return await commitAll(folder)
}

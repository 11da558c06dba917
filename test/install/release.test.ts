/** The workflow that makes a release, and the steps that it calls. A script stands in for gh. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { packChart } from '../../tools/packaging/chart.ts'
import { putFile, readJson } from '../../tools/packaging/file-tree.ts'
import { writeInstaller, writeSums } from '../../tools/packaging/installer.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { needs } from '../testing/shell.ts'
import { CHART, condaProgram, HELM, WITH_HELM } from './testing/pods.ts'
import { ROOT, VERSION } from './testing/versions.ts'

const WORKFLOW = path.join(ROOT, '.github/workflows/ci.yml')
const ACTIONLINT = condaProgram('actionlint')
const WITH_ACTIONLINT = { skip: ACTIONLINT === '' && 'NOT RUN: actionlint is not installed, nor micromamba to fetch it' }

const scratch = mkdtempSync(path.join(tmpdir(), 'polycast-release-'))
after(() => rmSync(scratch, { recursive: true }))

/** The files of a clone that is ready for the release of `version`. Its gh prints its arguments. */
async function cloneAt(version: string): Promise<string> {
  const clone = mkdtempSync(path.join(scratch, 'clone-'))
  const files = {
    'package.json': JSON.stringify({ version }),
    'deploy/helm/polycast/Chart.yaml': `version: ${version}\nappVersion: ${version}\n`,
    'CHANGELOG.md': `# Changes\n\n## ${version}\n\nA [new](docs/new.md) thing.\n\n## 0.1.0\n\nAn old thing.\n`,
    [`packages/polycast-${version}.tgz`]: 'package',
    gh: '#!/bin/sh\necho "$@"\n',
  }
  for (const [name, text] of Object.entries(files)) await putFile(path.join(clone, name), text, 0o755)
  await writeInstaller(ROOT, version, '', path.join(clone, 'packages'))
  await writeSums(path.join(clone, 'packages'))
  return clone
}

function release(clone: string, ...args: string[]): Promise<string> {
  const env = { PATH: `${clone}:${process.env['PATH']}` }
  return runProgram(process.execPath, [path.join(ROOT, 'tools/packaging/release.mjs'), ...args], { cwd: clone, env })
}

test('actionlint accepts the workflow', WITH_ACTIONLINT, async () => {
  await runProgram(ACTIONLINT, [WORKFLOW], { cwd: ROOT })
})

test('shellcheck accepts install.sh and the scripts of the packages as POSIX sh', needs('shellcheck'), async () => {
  const scripts = ['install.sh', 'service-steps.sh', 'debian/postinst', 'debian/prerm', 'debian/postrm'].map((name) => `deploy/${name}`)
  await runProgram('shellcheck', ['--shell=sh', ...scripts], { cwd: ROOT })
})

test('each step of the workflow is an npm script, or an action of GitHub at a fixed commit', async () => {
  const { jobs } = parse(readFileSync(WORKFLOW, 'utf8')) as { jobs: Record<string, { steps: { run?: string; uses?: string }[] }> }
  const { scripts } = await readJson<{ scripts: object }>(path.join(ROOT, 'package.json'))
  const npmScript = new RegExp(`^npm (?:run )?(?:${Object.keys(scripts).join('|')})(?: -- [^;&|\\n]+)?$`)
  for (const { run, uses = '' } of Object.values(jobs).flatMap(({ steps }) => steps))
    assert.match(run ?? uses, run === undefined ? /^actions\/[\w-]+@[0-9a-f]{40}$/ : npmScript)
})

test('the workflow publishes only after the release tier has passed', async () => {
  const { jobs } = parse(readFileSync(WORKFLOW, 'utf8')) as { jobs: Record<string, { needs?: string[]; steps: { run?: string }[] }> }
  const before = jobs['publish']!.needs!.flatMap((name) => jobs[name]!.steps.map(({ run }) => run))
  assert.ok(before.includes('npm run release -- test'), before.join())
  const clone = await cloneAt('1.2.3')
  await putFile(path.join(clone, 'sudo'), '#!/bin/sh\nexec "$@"\n', 0o755)
  await putFile(path.join(clone, 'npm'), '#!/bin/sh\necho "$@"\n', 0o755)
  assert.equal(await release(clone, 'test'), 'test -- release\n')
  await putFile(path.join(clone, 'npm'), '#!/bin/sh\nexit 1\n', 0o755)
  await assert.rejects(release(clone, 'test'), /failed \(see above\)/)
})

test('when a tag disagrees with package.json, the changelog or the chart, the release is refused', async () => {
  const clone = await cloneAt('1.2.3')
  await release(clone, 'check', 'v1.2.3')
  for (const step of ['check', 'publish']) await assert.rejects(release(clone, step, 'v1.2.4'), /package.json has the version 1.2.3/)
  await putFile(path.join(clone, 'CHANGELOG.md'), '## 1.2.30\n')
  await assert.rejects(release(clone, 'check', 'v1.2.3'), /CHANGELOG.md has no section/)
  await putFile(path.join(clone, 'deploy/helm/polycast/Chart.yaml'), 'version: 1.2.3\nappVersion: 1.2.2\n')
  await assert.rejects(release(clone, 'check', 'v1.2.3'), /another appVersion/)
})

test('when the packages are intact and of one version, they are published with install.sh and the sums', needs('sha256sum'), async () => {
  const clone = await cloneAt('1.2.3')
  assert.equal(
    await release(clone, 'publish', 'v1.2.3'),
    'release create v1.2.3 --verify-tag --title Polycast 1.2.3 --notes A new thing. install.sh polycast-1.2.3.tgz SHA256SUMS\n',
  )
  assert.match(await release(await cloneAt('2.0.0-rc.1'), 'publish', 'v2.0.0-rc.1'), / --prerelease /)
  await putFile(path.join(clone, 'packages/polycast-1.2.3.tgz'), 'damaged')
  await assert.rejects(release(clone, 'publish', 'v1.2.3'), /sha256sum --check failed/)
  await putFile(path.join(clone, 'packages/polycast-1.2.2.tgz'), 'older')
  await writeSums(path.join(clone, 'packages'))
  await assert.rejects(release(clone, 'publish', 'v1.2.3'), /1.2.2.tgz is of another version/)
})

test('from the packed chart, helm renders the same manifests as from its folder', WITH_HELM, async () => {
  const render = (chart: string): Promise<string> => runProgram(HELM, ['template', chart, '--set=image.repository=p'])
  assert.equal(await render(await packChart(ROOT, VERSION, scratch)), await render(CHART))
})

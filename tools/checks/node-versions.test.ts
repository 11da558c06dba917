import assert from 'node:assert/strict'
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { canRunProgram, OLDEST_NODE, REQUIRED_NODE } from '#src/core/lib/runtime/node-versions.js'
import { NODE_VERSION } from '#src/ssh/operator/program/pinned-packages.js'

const ROOT = path.join(import.meta.dirname, '../../..')
const { engines, devEngines, devDependencies } = JSON.parse(textOf('package.json')) as {
  engines: { node: string }
  devEngines: { runtime: { version: string } }
  devDependencies: Record<string, string>
}

test('package.json, the installer, the action and the workflow name the required Node', () => {
  assert.deepEqual([engines.node, devEngines.runtime.version], [`>=${REQUIRED_NODE}`, `>=${REQUIRED_NODE}`])
  assert.ok(textOf('deploy/install.sh').includes(`Node ${REQUIRED_NODE} or newer`))
  assert.ok(textOf('deploy/action/provide.sh').includes(`\nrequired=${REQUIRED_NODE}\n`))
  assert.ok(textOf('.github/workflows/ci.yml').includes(`NODE: '${REQUIRED_NODE}'`))
})

test('the binary and the types are those of the oldest Node', () => {
  const major = parseInt(OLDEST_NODE, 10)
  assert.ok(NODE_VERSION.startsWith(`${major}.`) && canRunProgram(NODE_VERSION))
  assert.ok(devDependencies['@types/node']!.startsWith(`^${major}.`))
})

test('versions are compared by their numbers', () => {
  assert.deepEqual(['', '22.24.0', '24.2.0', '24.11.0', '25.0.0', '100.0.0'].filter(canRunProgram), ['24.11.0', '25.0.0', '100.0.0'])
})

test('below the oldest Node, the command says in one line what to install', () => {
  const { status, stderr } = runAs('22.24.0', 'dist/bundle/polycast.cjs', '--version')
  const advice = "Install Node 26, or Polycast's binary, which needs no Node."
  assert.deepEqual([status, stderr], [1, `polycast: This is Node 22.24.0, which is too old. ${advice}\n`])
})

test('on the oldest Node, the command works', () => {
  const { status, stderr } = runAs(`${OLDEST_NODE}.0`, 'dist/bundle/polycast.cjs', '--version')
  assert.deepEqual([status, stderr], [0, ''])
})

test('below the required Node, the npm scripts name it', () => {
  const { status, stderr } = runAs('24.24.0', 'tools/run.mjs', 'bench')
  assert.deepEqual([status, stderr], [1, "polycast: This is Node 24.24.0, and Polycast's scripts need Node 26 or newer.\n"])
})

function textOf(file: string): string {
  return readFileSync(path.join(ROOT, file), 'utf8')
}

/** Runs a script on this Node, which poses as another version. */
function runAs(version: string, ...args: string[]): SpawnSyncReturns<string> {
  const pose = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`
  return spawnSync(process.execPath, ['--import', `data:text/javascript,${pose}`, ...args], { cwd: ROOT, encoding: 'utf8' })
}

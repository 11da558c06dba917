/** Kubernetes accepts the manifests of deploy/kubernetes, and Polycast accepts the commands in them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { assertFollowsSchema } from './testing/kubernetes-schemas.ts'

const ROOT = path.join(import.meta.dirname, '../../..')
const FOLDER = path.join(ROOT, 'deploy/kubernetes')
const MAIN = path.join(ROOT, 'dist/cli/main.js')

interface Container {
  readonly name: string
  readonly image: string
  readonly args?: readonly string[]
  readonly env?: readonly { readonly name: string }[]
}

interface Manifest {
  readonly kind: string
  readonly spec?: { readonly template?: { readonly spec: { readonly containers: Container[]; readonly initContainers: Container[] } } }
}

const manifests = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.yaml'))
  .flatMap((name) => parseAllDocuments(readFileSync(path.join(FOLDER, name), 'utf8')).map((document) => document.toJS() as Manifest))

test('the manifests follow the schemas of the Kubernetes API, without a field that it does not have', () => {
  assert.ok(manifests.length >= 4)
  for (const manifest of manifests) assertFollowsSchema(manifest)
})

test('the containers run commands that there are, with options that they have', (t) => {
  const node = mkdtempSync(path.join(tmpdir(), 'polycast-node-'))
  t.after(() => rmSync(node, { recursive: true, force: true }))
  mkdirSync(path.join(node, 'etc/docker'), { recursive: true })
  writeFileSync(path.join(node, 'etc/docker/daemon.json'), '{}')
  const { version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as { version: string }
  const run = (args: readonly string[], variables: object): unknown =>
    execFileSync(process.execPath, [MAIN, ...args], {
      env: { PATH: process.env['PATH'], POLYCAST_DATA: path.join(node, 'data'), POLYCAST_NAME: 'node', ...variables },
      stdio: 'pipe',
    })
  // The agents' options are valid only on a secured machine, which their init containers see to.
  run(['init'], {})
  for (const { spec } of manifests) {
    const { containers = [], initContainers = [] } = spec?.template?.spec ?? {}
    for (const { image, args, env = [] } of [...initContainers, ...containers]) {
      assert.equal(image, `polycast:${version}`)
      // A command of `kubernetes` has no dry run. test/packages runs it in its pod.
      if (args === undefined || args[0] === 'kubernetes') continue
      const variables = Object.fromEntries(env.map(({ name }) => [name, name === 'POLYCAST_ADVERTISE' ? '192.0.2.1' : 'node']))
      const command = [
        ...args.map((arg) => (arg === '/host' ? node : arg.replaceAll(/\$\(\w+_SERVICE_HOST\)/g, '192.0.2.2'))),
        args[0] === 'agent' ? '--print-config' : '--dry-run',
      ]
      run(command, variables)
    }
  }
})

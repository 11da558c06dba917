/** Kubernetes accepts the manifests of deploy/kubernetes, and Polycast accepts the commands in them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { validate as isDaemonSet } from 'kubernetes-models/_schemas/IoK8sApiAppsV1DaemonSet'
import { validate as isNamespace } from 'kubernetes-models/_schemas/IoK8sApiCoreV1Namespace'
import { validate as isService } from 'kubernetes-models/_schemas/IoK8sApiCoreV1Service'
import { parseAllDocuments } from 'yaml'

const ROOT = path.join(import.meta.dirname, '../..')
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

type Validate = ((data: unknown) => boolean) & { readonly errors?: unknown }
const SCHEMAS: Readonly<Record<string, Validate>> = { DaemonSet: isDaemonSet, Namespace: isNamespace, Service: isService }

const manifests = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.yaml'))
  .flatMap((name) => parseAllDocuments(readFileSync(path.join(FOLDER, name), 'utf8')).map((document) => document.toJS() as Manifest))

/**
 * The paths of all fields in `value` that nobody reads while `work` runs. The validators accept unknown fields, such as misspelt ones, but
 * they read only the fields of the schema.
 */
function unreadFields(value: unknown, work: (watched: unknown) => void): string[] {
  const unread = new Set<string>()
  const watch = (one: unknown, at: string): unknown => {
    if (typeof one !== 'object' || one === null) return one
    const watched = Object.fromEntries(Object.entries(one).map(([key, below]) => [key, watch(below, `${at}.${key}`)]))
    for (const key of Object.keys(one)) unread.add(`${at}.${key}`)
    return new Proxy(Array.isArray(one) ? Object.values(watched) : watched, {
      get(target, key, receiver) {
        unread.delete(`${at}.${String(key)}`)
        return Reflect.get(target, key, receiver) as unknown
      },
    })
  }
  work(watch(value, ''))
  return [...unread]
}

test('the manifests follow the schemas of the Kubernetes API, without a field that it does not have', () => {
  assert.ok(manifests.length >= 4)
  for (const manifest of manifests) {
    const validate = SCHEMAS[manifest.kind]
    assert.ok(validate !== undefined, manifest.kind)
    const unknown = unreadFields(manifest, (watched) => assert.ok(validate(watched), JSON.stringify(validate.errors)))
    assert.deepEqual(
      unknown.filter((field) => field !== '.kind' && field !== '.apiVersion'),
      [],
    )
  }
})

test('the containers run commands that there are, with options that they have', (t) => {
  const node = mkdtempSync(path.join(tmpdir(), 'polycast-node-'))
  t.after(() => rmSync(node, { recursive: true, force: true }))
  mkdirSync(path.join(node, 'etc/docker'), { recursive: true })
  writeFileSync(path.join(node, 'etc/docker/daemon.json'), '{}')
  const { version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as { version: string }
  for (const { spec } of manifests) {
    const { containers = [], initContainers = [] } = spec?.template?.spec ?? {}
    for (const { image, args, env = [] } of [...initContainers, ...containers]) {
      assert.equal(image, `polycast:${version}`)
      if (args === undefined) continue
      const variables = Object.fromEntries(env.map(({ name }) => [name, name === 'POLYCAST_ADVERTISE' ? '192.0.2.1' : 'node']))
      const command = [...args.map((arg) => (arg === '/host' ? node : arg)), args[0] === 'agent' ? '--print-config' : '--dry-run']
      execFileSync(process.execPath, [MAIN, ...command], { env: { PATH: process.env['PATH'], ...variables }, stdio: 'pipe' })
    }
  }
})

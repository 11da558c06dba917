/** The Helm chart renders manifests that Kubernetes accepts, with options that Polycast accepts. test/packages runs its pods. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { parse } from 'yaml'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { Cluster, runCli } from '../testing/cluster.ts'
import { assertFollowsSchema } from './testing/kubernetes-schemas.ts'
import { DASHBOARD_FILE, RULES_FILE } from '../testing/prometheus.ts'
import { ApiServer } from './testing/api-server-process.ts'
import { CHART, HELM, manifestsIn, render, WITH_HELM, type Manifest } from './testing/pods.ts'
import { succeed } from './testing/sender.ts'
import { VERSION } from './testing/versions.ts'

const MAX_VALUES = 50

function valuesIn(tree: unknown): number {
  const below = typeof tree === 'object' && tree !== null && !Array.isArray(tree) ? Object.values(tree) : []
  return below.length === 0 ? 1 : below.reduce((sum: number, one) => sum + valuesIn(one), 0)
}

test('the chart has the version of the package, and few values', () => {
  const read = (name: string) => parse(readFileSync(path.join(CHART, name), 'utf8')) as Record<string, unknown>
  const { version, appVersion } = read('Chart.yaml')
  assert.deepEqual([version, appVersion], [VERSION, VERSION])
  assert.ok(valuesIn(read('values.yaml')) <= MAX_VALUES)
})

const EVERYTHING = [
  'image={"repository":"example.com:5000/polycast","tag":"1","pullPolicy":"Always","pullSecrets":["pull"]}',
  'config={"log-level":"debug","upload-rate":50000000,"hooks":["restart=echo \\"a: b\\" # c"]}',
  ...[
    'envSecret="aws"',
    'nodes={"forgetDeleted":true,"startupTaint":"example.com/new","taintTimeout":"5m"}',
    'serviceAccountName="s3"',
    'drainSeconds=0',
    'metricsPort=9000',
    'podAnnotations={"a":"true"}',
    'podLabels={"b":"1"}',
    'ports={"swarm":7847,"mirror":5002}',
    'serviceAccountAnnotations={"example.com/role":"s3"}',
    'nodeAuthorities="/etc/ssl/certs/ca-certificates.crt"',
    'extraVolumes=[{"name":"ca","configMap":{"name":"ca"}}]',
    'extraVolumeMounts=[{"name":"ca","mountPath":"/etc/ca"}]',
  ],
  'agents={"config":{"quota":"20GiB"},"destRoots":["/srv/a","/srv/b c"],"setupArgs":["--registry","ghcr.io"],"maxUnavailable":3,"affinity":{"nodeAffinity":{}}}',
  'seeds={"replicas":5,"config":{"discovery":false,"tags":{"zone":"eu"}},"storageClassName":"fast","tolerations":[{"key":"k"}]}',
]

const WITHOUT_SEEDS = ['insecure=true', 'seeds.replicas=0']
const VARIANTS = [[], EVERYTHING, [...EVERYTHING, 'insecure=true', 'engines="undo"'], [...WITHOUT_SEEDS, 'engines="none"']]

test('the manifests follow the schemas of the Kubernetes API, whatever is set', WITH_HELM, async () => {
  await runProgram(HELM, ['lint', '--strict', CHART, '--set', 'image.repository=polycast'])
  for (const settings of VARIANTS) {
    const manifests = await render(...settings)
    assert.ok(manifests.length >= 5)
    for (const manifest of manifests) assertFollowsSchema(manifest)
  }
})

test(variation('a real API server takes the chart, its upgrades and the plain manifests, and admits their pods'), WITH_HELM, async (t) => {
  const server = await ApiServer.open(t)
  if (server === undefined) return
  const plain = ['polycast', 'undo'].flatMap((name) => manifestsIn(readFileSync(path.join(CHART, `../../kubernetes/${name}.yaml`), 'utf8')))
  await server.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'p' } })
  // The StatefulSet is not stored, because the variants differ in its storage class, which cannot be changed.
  for (const manifests of [plain, ...(await Promise.all(VARIANTS.map((settings) => render(...settings))))]) {
    for (const manifest of manifests) await server.apply(manifest, { isDryRun: manifest.kind === 'StatefulSet' })
    for (const manifest of manifests) if (manifest.spec?.template !== undefined) await server.admitPodOf(manifest)
  }
})

const podOf = (manifests: readonly Manifest[], kind: string) => manifests.find((one) => one.kind === kind)!.spec!.template.spec

test('ports reach the services, the scheduler and setup, also from config', WITH_HELM, async () => {
  const flags = 'agents.setupArgs=["--runtime","k3s"]'
  for (const ports of ['ports={"gossip":7846,"mirror":5002}', 'config={"gossip-port":7846,"mirror":"0.0.0.0:5002"}']) {
    const manifests = await render(ports, flags)
    const { containers, initContainers } = podOf(manifests, 'DaemonSet')
    assert.deepEqual(
      containers[0]!.ports!.map(({ containerPort }) => containerPort),
      [7951, 7846, 7846, 7947],
    )
    assert.match(containers[0]!.command!.join(' '), /SEEDS_SERVICE_HOST:\?}]:7846,.*AGENTS_SERVICE_HOST:\?}]:7846/)
    assert.equal(manifests.find(({ metadata }) => metadata.name === 'join-polycast-seeds')!.spec!.ports![0]!.port, 7846)
    assert.deepEqual(initContainers!.at(-1)!.args, ['--mirror', '127.0.0.1:5002', '--runtime', 'k3s'])
  }
  assert.equal(podOf(await render('insecure=true', 'config.mirror="off"'), 'DaemonSet').initContainers, undefined)
  const besideMetalLb = ['template', CHART, '--set=image.repository=polycast', '--api-versions=metallb.io/v1beta1']
  await assert.rejects(runProgram(HELM, besideMetalLb), /MetalLB uses port 7946/)
  await runProgram(HELM, [...besideMetalLb, '--set=ports.gossip=7846'])
})

test("pods use the cluster's DNS only if they need it, or did so before an upgrade that reuses the values", WITH_HELM, async () => {
  const policies = async (...settings: string[]): Promise<string[]> => {
    const manifests = await render(...settings)
    return ['DaemonSet', 'StatefulSet'].map((kind) => podOf(manifests, kind).dnsPolicy)
  }
  assert.deepEqual(await policies(), ['Default', 'Default'])
  const newer =
    'nodes clusterDns ports readyMembers extraVolumes extraVolumeMounts nodeAuthorities serviceAccountAnnotations agents.setupArgs'
  for (const settings of [['clusterDns=true'], ['config.catalog="etcd://etcd.db.svc"'], newer.split(' ').map((name) => `${name}=null`)])
    assert.deepEqual(await policies(...settings), ['ClusterFirstWithHostNet', 'ClusterFirst'])
})

test("the agent listens in the family of its pod's address, and config overrides that", WITH_HELM, async (t) => {
  const cluster = await Cluster.open(t)
  await putFile(path.join(cluster.directory, 'polycast'), '#!/bin/sh\necho $POLYCAST_BIND $POLYCAST_METRICS_BIND $POLYCAST_JOIN', 0o755)
  const variables = async (address: string, ...settings: string[]): Promise<string> => {
    const [, ...args] = podOf(await render(...WITHOUT_SEEDS, ...settings), 'DaemonSet').containers[0]!.command!
    const env = { PATH: cluster.directory, POLYCAST_ADVERTISE: address, JOIN_POLYCAST_AGENTS_SERVICE_HOST: address }
    return (await runProgram('/bin/sh', args, { env })).trim()
  }
  assert.equal(await variables('192.0.2.1'), '0.0.0.0 [0.0.0.0]:7951 [192.0.2.1]:7946')
  assert.equal(await variables('2001:db8::1'), ':: [::]:7951 [2001:db8::1]:7946')
  assert.equal(await variables('192.0.2.1', 'config={"bind":"::","join":["a"]}'), '[0.0.0.0]:7951')
})

test('options among the values reach agents and seeds as they were written', WITH_HELM, async (t) => {
  const cluster = await Cluster.open(t)
  const { data = {} } = (await render(...EVERYTHING)).find(({ kind }) => kind === 'ConfigMap')!
  const optionsOf = async (name: string): Promise<unknown[]> => {
    const file = await cluster.file(name, Buffer.from(data[name]!))
    const options = parse(await succeed(runCli('agent', '--config', file, '--print-config'))) as Record<string, unknown>
    assert.deepEqual(options['hooks'], ['restart=echo "a: b" # c'])
    return [options['seed'], options['quota'], options['swarm-port']]
  }
  assert.deepEqual(await optionsOf('agents.yaml'), [false, '20GiB', 7847])
  assert.deepEqual(await optionsOf('seeds.yaml'), [true, '80%', 7847])
  assert.match((await render('config.quota="5GiB"')).find(({ kind }) => kind === 'ConfigMap')!.data!['agents.yaml']!, /^quota: 5GiB$/m)
})

test('the chart hands the alert rules and the dashboard on unchanged', WITH_HELM, async () => {
  const manifests = await render('monitoring={"podMonitor":true,"rules":true,"dashboard":true,"labels":{"release":"kps"}}')
  const labelled = manifests.filter(({ metadata }) => JSON.stringify(metadata).includes('"release":"kps"'))
  const [monitor, rules, dashboard] = ['PodMonitor', 'PrometheusRule', 'ConfigMap'].map((kind) => labelled.find((one) => one.kind === kind))
  assert.match(JSON.stringify(monitor), /"port":"metrics".*"replacement":"polycast\/p\/polycast"/)
  assert.deepEqual(rules?.spec, parse(readFileSync(RULES_FILE, 'utf8')))
  assert.deepEqual(dashboard?.data, { 'polycast.json': readFileSync(DASHBOARD_FILE, 'utf8') })
  assertFollowsSchema(dashboard)
  const linked = JSON.stringify(await render('monitoring={"rules":true,"sourceUrl":"https://example.com/main/"}'))
  assert.equal(linked.split('"runbook_url":"https://example.com/main/docs/operating/alerts.md#').length, linked.split('"alert":').length)
})

test('a pod is ready only with a seed, and a hung one is killed within a minute', WITH_HELM, async () => {
  for (const [replicas, seeds] of [
    [0, 0],
    [3, 1],
  ]) {
    const { readinessProbe, livenessProbe: live } = podOf(
      await render(`insecure=${replicas === 0}`, `seeds.replicas=${replicas}`),
      'DaemonSet',
    ).containers[0]!
    assert.equal(readinessProbe!.httpGet!.path, `/readyz?members=2&seeds=${seeds}`)
    assert.ok(live!.periodSeconds + live!.failureThreshold * live!.timeoutSeconds + live!.terminationGracePeriodSeconds <= 50)
  }
})

test('wrong values are refused by name', WITH_HELM, async () => {
  await assert.rejects(render('image.repository=""'), /Set image\.repository/)
  await assert.rejects(render('seeds.replica=3'), /additional propert.*replica/i)
  await assert.rejects(render('seeds.replicas=0'), /A secured cluster needs a seed/)
})

test('only insecure=true opens a cluster, and the values of an unsecured release have to choose', WITH_HELM, async () => {
  const isOpen = async (...settings: string[]): Promise<boolean> =>
    /^insecure: true/m.test((await render(...settings)).find(({ kind }) => kind === 'ConfigMap')!.data!['agents.yaml']!)
  for (const earlier of ['secured=false', 'gossipKeySecret="mine"']) {
    await assert.rejects(render(earlier), /Set insecure=false to secure it, or insecure=true/)
    assert.deepEqual([await isOpen(earlier, 'insecure=false'), await isOpen(earlier, 'insecure=true')], [false, true])
  }
  assert.deepEqual([await isOpen(), await isOpen('secured=true', 'tokenSecret="mine"')], [false, false])
  await assert.rejects(render('secured=true', 'insecure=true'), /contradict/)
})

test("neither the chart nor the plain manifests hold a secret, and no agent's container gets a token", WITH_HELM, async () => {
  assert.deepEqual(await render(), await render())
  const plain = manifestsIn(readFileSync(path.join(CHART, '../../kubernetes/polycast.yaml'), 'utf8'))
  for (const manifests of [plain, await render('nodes.forgetDeleted=true')]) {
    assert.doesNotMatch(JSON.stringify(manifests), /insecure|"ServiceAccount","name":"default"/)
    assert.deepEqual(
      manifests.flatMap(({ kind, data }) => (kind === 'Secret' ? [data] : [])),
      [undefined, undefined],
    )
    for (const kind of ['DaemonSet', 'StatefulSet']) {
      const { containers, volumes, automountServiceAccountToken } = podOf(manifests, kind)
      const mounted = volumes.filter(({ name }) => containers[0]!.volumeMounts.some((mount) => mount.name === name))
      assert.deepEqual([automountServiceAccountToken, mounted.filter((one) => (one.secret ?? one.projected) !== undefined)], [false, []])
    }
    const ofNodes = JSON.stringify(podOf(manifests, 'DaemonSet'))
    assert.deepEqual([/node-token/.test(ofNodes), /seed-token|serviceAccountName/.test(ofNodes)], [true, false])
  }
})

test('the chart names its image by a tag, a digest or both', WITH_HELM, async () => {
  const digest = `sha256:${'a'.repeat(64)}`
  for (const [tag, ending] of [
    ['1.2.3', ':1.2.3'],
    [digest, `@${digest}`],
    [`@${digest}`, `@${digest}`],
    [`1.2.3@${digest}`, `:1.2.3@${digest}`],
  ]) {
    const images = JSON.stringify(await render(`image.tag="${tag}"`)).matchAll(/"image":"polycast([^"]*)"/g)
    assert.deepEqual(new Set([...images].map((match) => match[1])), new Set([ending]))
  }
})

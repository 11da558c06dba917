/** The Helm chart on real kubelets, by the manual's own commands. test/packages has the upgrade from an older chart. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { after, test } from 'node:test'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { VERSION } from '../install/testing/versions.ts'
import { MIB, sampleBytes } from '../testing/cluster.ts'
import { AT_SEED, blockOf, Kube, ROLLED_OUT, runOn, UPGRADE } from './testing/kube.ts'

const LAYER_BYTES = 30 * MIB
const TAINT = 'startup-taint.cluster-autoscaler.kubernetes.io/polycast'
/** The names and contents of a node's configuration. */
const NODE_FILES = 'cd /etc; find containerd polycast 2>/dev/null | sort | xargs sha256sum 2>&1 || true'

const built = new BuiltPackages()
after(() => built.remove())

test("when a node is not restored, the manual's removal keeps the release, even though Helm 3 has not waited for it", () => {
  const script = `helm() { echo $1; }; kubectl() { false; }\n${blockOf('Removing it')}`
  const { status, stdout } = spawnSync('bash', ['-c', script], { encoding: 'utf8' })
  assert.deepEqual([status, stdout], [1, 'upgrade\n'])
})

test('a new release on real kubelets, with Helm 4', async (t) => {
  const kube = await Kube.open(t, 2, 'helm')
  if (kube === undefined) return
  await kube.run('load', `polycast:${VERSION}`, await built.image(VERSION))
  await putFile(path.join(kube.directory, 'app/data'), sampleBytes('app', LAYER_BYTES))
  await kube.run('load', 'app:1', path.join(kube.directory, 'app'))
  const before = await kube.run('on', 'n1', 'sh', '-c', NODE_FILES)
  const assertOneCopy = async (): Promise<void> => {
    const copies = Number(await kube.run('sent', 'app')) / LAYER_BYTES
    assert.ok(copies > 0.99 && copies < 1.6, `${copies} copies have left the registry`)
  }

  await t.test("the manual's installation delivers a file, and its check finds the mirror", async () => {
    const said = await kube.shell(blockOf('Kubernetes'))
    assert.match(said, /members have busybox[^]*answers, and is this agent's[^]*asks the mirror first/)
    await kube.run('load', 'probe:1')
    const check = 'k exec ds/polycast-agents -c node -- polycast image check --root /host registry.example.com/probe:1'
    assert.match(await kube.shell(check), /pulled it through the mirror/)
    assert.equal(await kube.shell('k get pvc -o jsonpath={..spec.resources.requests.storage}'), '10Gi 10Gi')
  })

  await t.test('a Deployment on both nodes takes one copy from the registry', async () => {
    await kube.shell('kubectl create deployment app --image registry.example.com/app:1 --replicas 4; kubectl rollout status deployment app')
    assert.equal(await kube.shell('kubectl get pods -o jsonpath={..nodeName} | xargs -n1 | sort -u | xargs'), 'n1 n2\n')
    await assertOneCopy()
  })

  await t.test("a new node's first pod pulls through the cluster", async () => {
    await kube.shell(`${blockOf('Nodes that come and go')}${ROLLED_OUT}`)
    await kube.shell(runOn('n3', 'app:1'))
    await kube.run('boot', 'n3', TAINT)
    await kube.shell('kubectl wait --for condition=Ready pod/on-n3 --timeout 3m')
    await assertOneCopy()
  })

  await t.test('a node without an agent loses the taint at the time limit, and the account can change nothing else', async () => {
    const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'absent' }, spec: { taints: [{ key: TAINT, effect: 'NoSchedule' }] } }
    await kube.shell(`${UPGRADE} --reuse-values --set nodes.taintTimeout=1s; kubectl create -f - <<< '${JSON.stringify(node)}'`)
    await kube.until(`kubectl get node absent -o jsonpath={.spec.taints} > ~/taints; ! grep -q ${TAINT} ~/taints`)
    // The test uses curl, because kubectl would read the node first, and the account is not allowed to.
    const patch = `curl -s --cacert ~/ca.pem https://api.example.com:6443/api/v1/nodes/n1 --resolve api.example.com:6443:127.0.0.1 -XPATCH \\
      -H "Authorization: Bearer $(cut -d, -f1 ~/tokens.csv)" -H 'Content-Type: application/merge-patch+json' \\
      -H 'Impersonate-User: system:serviceaccount:polycast:polycast-untaint'`
    for (const change of [{ metadata: { labels: { a: 'b' } } }, { spec: node.spec }])
      assert.match(await kube.shell(`${patch} -d '${JSON.stringify(change)}'`), /may only remove the taint/)
    await kube.shell('kubectl delete node absent')
  })

  await t.test('no delivery waits for a node that was switched off and deleted', async () => {
    await kube.run('halt', 'n3')
    await kube.shell('kubectl delete node n3; k delete pod --field-selector spec.nodeName=n3 --force')
    await kube.until(`${AT_SEED} members | grep -E '^n3 +left'`)
    assert.match(await kube.shell(`${AT_SEED} send /bin/busybox --to all --no-here --dest again`), /3 of 3 members have/)
  })

  await t.test("the manual's removal leaves the nodes' configuration as it was", async () => {
    assert.notEqual(await kube.run('on', 'n1', 'sh', '-c', NODE_FILES), before)
    assert.match(await kube.shell(blockOf('Removing it')), /release "polycast" uninstalled/)
    for (const node of ['n1', 'n2']) assert.equal(await kube.run('on', node, 'sh', '-c', NODE_FILES), before)
  })
})

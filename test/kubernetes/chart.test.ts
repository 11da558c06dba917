/**
 * The Helm chart on real kubelets, by the manual's own commands. Two clusters run side by side, because both spend most of their time
 * waiting.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { ROOT, VERSION } from '../install/testing/versions.ts'
import { MIB, sampleBytes } from '../testing/cluster.ts'
import { blockOf, Kube } from './testing/kube.ts'

const LAST_RELEASE = { commit: '80253fad', version: '0.2.0' }
const LAYER_BYTES = 30 * MIB
const TAINT = 'startup-taint.cluster-autoscaler.kubernetes.io/polycast'
const UPGRADE = 'helm upgrade polycast deploy/helm/polycast -n polycast'
const ROLLED_OUT = 'k rollout status statefulset/polycast-seeds; k rollout status ds/polycast-agents'
const AT_SEED = 'k exec polycast-seeds-0 -c agent -- polycast'
/** The names and contents of a node's configuration. */
const NODE_FILES = 'cd /etc; find containerd polycast 2>/dev/null | sort | xargs sha256sum 2>&1 || true'

const built = new BuiltPackages()
after(() => built.remove())

test("when a node is not restored, the manual's removal keeps the release, even though Helm 3 has not waited for it", () => {
  const script = `helm() { echo $1; }; kubectl() { false; }\n${blockOf('Removing it')}`
  const { status, stdout } = spawnSync('bash', ['-c', script], { encoding: 'utf8' })
  assert.deepEqual([status, stdout], [1, 'upgrade\n'])
})

test('the chart on real kubelets', { concurrency: true }, async (all) => {
  await Promise.all([all.test('a new release, with Helm 4', newRelease), all.test('an older release, with Helm 3', olderRelease)])
})

/** The command that starts the pod on-NODE. */
function runOn(node: string, image: string): string {
  const overrides = JSON.stringify({ spec: { nodeSelector: { 'kubernetes.io/hostname': node } } })
  return `kubectl run on-${node} --image registry.example.com/${image} --overrides '${overrides}'`
}

async function newRelease(t: TestContext): Promise<void> {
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
    assert.match(await kube.shell(`${AT_SEED} send /bin/busybox --to all --dest again`), /3 of 3 members have/)
  })

  await t.test("the manual's removal leaves the nodes' configuration as it was", async () => {
    assert.notEqual(await kube.run('on', 'n1', 'sh', '-c', NODE_FILES), before)
    assert.match(await kube.shell(blockOf('Removing it')), /release "polycast" uninstalled/)
    for (const node of ['n1', 'n2']) assert.equal(await kube.run('on', node, 'sh', '-c', NODE_FILES), before)
  })
}

async function olderRelease(t: TestContext): Promise<void> {
  const { commit, version } = LAST_RELEASE
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status !== 0) return t.skip(`NOT RUN: git lacks the commit ${commit}`)
  const kube = await Kube.open(t, 2, 'helm3')
  if (kube === undefined) return
  // The old chart runs today's image. released-agents.test.ts has the old agents.
  for (const tag of [version, VERSION]) await kube.run('load', `polycast:${tag}`, await built.image(VERSION))
  spawnSync('sh', ['-c', `git archive ${commit} deploy/helm | tar -xC "$0"`, kube.directory], { cwd: ROOT })
  const values = '--set image.repository=registry.example.com/polycast,seeds.replicas=1'
  const sendToAll = async (dest: string): Promise<void> => {
    await kube.until(`[ $(${AT_SEED} members | grep -cw alive) = 3 ]`)
    assert.match(await kube.shell(`${AT_SEED} send /bin/busybox --to all --dest ${dest}`), /2 of 2 members have/)
  }

  await t.test("an upgrade from the last release's chart keeps the seed's volume and the delivered files", async () => {
    await kube.shell(`helm install polycast ~/deploy/helm/polycast -n polycast --create-namespace ${values}; ${ROLLED_OUT}`)
    await sendToAll('before')
    await kube.shell(`${UPGRADE} ${values}; ${ROLLED_OUT}`)
    await sendToAll('after')
    assert.equal(await kube.run('on', 'n2', 'ls', '/var/lib/polycast/files'), 'after\nbefore\n')
  })

  await t.test("a hung agent is killed, and its node's pull goes on", async (step) => {
    const agent = 'k get pod -l app.kubernetes.io/component=agents --field-selector spec.nodeName=n2 -o jsonpath={..containerStatuses[0]'
    await kube.run('load', 'app:1')
    const id = (await kube.shell(`${agent}.containerID}`)).replace('containerd://', '')
    await kube.run('on', 'n2', 'ctr', '-n', 'k8s.io', 'task', 'kill', '--signal', 'SIGSTOP', id)
    const from = Date.now()
    await kube.shell(`${runOn('n2', 'app:1')}; kubectl wait --for condition=Ready pod/on-n2 --timeout 3m`)
    step.diagnostic(`the pod was ready after ${Math.round((Date.now() - from) / 1000)} s`)
    await kube.until(`[ $(${agent}.restartCount}) = 1 ]`)
  })

  await t.test("the manual's commands secure the cluster, and its machines keep their names", async () => {
    await kube.shell(blockOf('Secure the cluster'))
    await sendToAll('secured')
    assert.match(await kube.shell(`${AT_SEED} members --certificates`), /^n1 +alive .*\d{4}-\d\d-\d\d/m)
  })

  await t.test('when the chart is set back to its unsecured values, the seed stays secured and says so', async () => {
    await kube.shell(`${UPGRADE} ${values}`)
    const said = await kube.until("k logs polycast-seeds-0 -c agent | grep 'is in a secured cluster, although'")
    assert.match(said, /\/var\/lib\/polycast\/trust/)
  })
}

/** A cluster of real kubelets that began with the chart of the last release, and still has Helm 3. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, test, type TestContext } from 'node:test'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { ROOT, VERSION } from '../install/testing/versions.ts'
import { AT_SEED, blockOf, Kube, ROLLED_OUT, runOn, TOKENS, UPGRADE } from '../kubernetes/testing/kube.ts'

const LAST_RELEASE = { commit: '9d5d2aee', version: '0.6.0' }

const built = new BuiltPackages()
after(() => built.remove())

/** A cluster in which `~/deploy/helm` is the chart of the last release. Undefined if the test was skipped. */
async function openWithChart(t: TestContext, nodes: number): Promise<Kube | undefined> {
  const { commit, version } = LAST_RELEASE
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status !== 0)
    return t.skip(`NOT RUN: git lacks the commit ${commit}`) as undefined
  const kube = await Kube.open(t, nodes, 'helm3')
  if (kube === undefined) return undefined
  // The old chart runs today's image. test/interop/last-release.test.ts has the old agents.
  for (const tag of [version, VERSION]) await kube.run('load', `polycast:${tag}`, await built.image(VERSION))
  spawnSync('sh', ['-c', `git archive ${commit} deploy/helm | tar -xC "$0"`, kube.directory], { cwd: ROOT })
  return kube
}

test('a secured release of 0.6.0 upgrades with no new value, and a seed that is added meanwhile joins its cluster', async (t) => {
  const kube = await openWithChart(t, 1)
  if (kube === undefined) return
  const values = '--set image.repository=registry.example.com/polycast,seeds.replicas=1,secured=true'
  await kube.shell(`helm install polycast ~/deploy/helm/polycast -n polycast --create-namespace ${values}
    k rollout status statefulset/polycast-seeds
    token() { ${AT_SEED} token create --role $1 --group $1s --json | grep -o 'pc1[.][A-Za-z0-9_-]*' | head -1; }
    k create secret generic polycast-tokens --from-file=node=<(token node) --from-file=seed=<(token seed); ${ROLLED_OUT}`)
  const authorities = (): Promise<string> => kube.run('on', 'n1', 'cat', '/var/lib/polycast/trust/authorities.pem')
  const before = await authorities()
  await kube.shell(`${UPGRADE} --reuse-values --set seeds.replicas=2; ${ROLLED_OUT}`)
  await kube.until(`[ $(${AT_SEED} members | grep -cw alive) = 3 ]`)
  assert.equal(await authorities(), before)
})

test('an unsecured release of 0.6.0 on real kubelets, with Helm 3', async (t) => {
  const kube = await openWithChart(t, 2)
  if (kube === undefined) return
  const values = '--set image.repository=registry.example.com/polycast,seeds.replicas=2'
  const sendToAll = async (dest: string): Promise<void> => {
    await kube.until(`[ $(${AT_SEED} members | grep -cw alive) = 4 ]`)
    assert.match(await kube.shell(`${AT_SEED} send /bin/busybox --to all --no-here --dest ${dest}`), /3 of 3 members have/)
  }

  await t.test("an upgrade from the last release's chart keeps the seeds' volumes and the delivered files", async () => {
    await kube.shell(`helm install polycast ~/deploy/helm/polycast -n polycast --create-namespace ${values}; ${ROLLED_OUT}`)
    await sendToAll('before')
    for (const flags of [values, '--reuse-values'])
      assert.match(await kube.shell(`! ${UPGRADE} ${flags} 2>&1`), /Set insecure=false to secure it, or insecure=true/)
    await kube.shell(`${UPGRADE} ${values},insecure=true; ${ROLLED_OUT}`)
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
    await kube.shell(blockOf('A cluster that is not secured'))
    await sendToAll('secured')
    assert.match(await kube.shell(`${AT_SEED} members --certificates`), /^n1 +alive .*\d{4}-\d\d-\d\d/m)
  })

  await t.test('a secured release refuses to become insecure', async () => {
    assert.match(await kube.shell(`! ${UPGRADE} ${values},insecure=true 2>&1`), /This release is secured/)
  })

  const authority = (): Promise<string> => kube.run('on', 'n2', 'cat', '/var/lib/polycast/trust/authorities.pem')
  const first = await authority()

  await t.test('the first seed and a node lose their disks, and take their names back in the same cluster', async () => {
    const disk = '$(kubectl get pv $(k get pvc data-polycast-seeds-0 -o jsonpath={.spec.volumeName}) -o jsonpath={.spec.hostPath.path})'
    await kube.shell(`rm -r ${disk}/trust ${disk}/records ${disk}/gossip; k delete pod polycast-seeds-0`)
    await kube.run('on', 'n2', 'rm', '-r', '/var/lib/polycast/trust', '/var/lib/polycast/gossip')
    await kube.shell('k delete pod -l app.kubernetes.io/component=agents --field-selector spec.nodeName=n2')
    await kube.until('k wait --for condition=Ready pod --all --timeout 5s')
    await sendToAll('replaced')
    assert.equal(await authority(), first)
  })

  await t.test(
    'manifests that are rendered and applied twice over the kept volumes continue the cluster, and keep its tokens',
    async () => {
      await kube.shell('helm uninstall polycast -n polycast; k wait --for delete pod --all --timeout 3m')
      const apply = `helm template polycast deploy/helm/polycast -n polycast ${values},seeds.storage=$size | kubectl apply -f -`
      const size = 'size=$(k get pvc data-polycast-seeds-0 -o jsonpath={.spec.resources.requests.storage})'
      await kube.shell(`${size}; ${apply}; ${ROLLED_OUT}`)
      const tokens = await kube.shell(TOKENS)
      await kube.shell(`${size}; ${apply}`)
      await sendToAll('again')
      assert.deepEqual([await authority(), await kube.shell(TOKENS)], [first, tokens])
    },
  )

  await t.test("the plain manifests make a new secured cluster over the nodes' directories, and keep the files", async () => {
    await kube.shell(`k delete ds,statefulset,service --all; k wait --for delete pod --all --timeout 3m; k delete pvc --all
      rm -r ~/disks/*; kubectl patch pv disk-1 -p '{"spec":{"claimRef":null}}'
      sed 's|image: polycast|image: registry.example.com/polycast|' deploy/kubernetes/polycast.yaml | kubectl apply -f -
      k rollout status daemonset/polycast`)
    assert.match(await kube.shell('k exec seed-0 -- polycast send /bin/busybox --to n1,n2 --dest plain'), /2 of 2 members have/)
    assert.notEqual(await authority(), first)
    assert.match(await kube.run('on', 'n2', 'ls', '/var/lib/polycast/files'), /^before\nplain$/m)
  })
})

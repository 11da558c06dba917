/** A cluster of real kubelets that began with an older chart, and still has Helm 3. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, test } from 'node:test'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { ROOT, VERSION } from '../install/testing/versions.ts'
import { AT_SEED, blockOf, Kube, ROLLED_OUT, runOn, UPGRADE } from '../kubernetes/testing/kube.ts'

const LAST_RELEASE = { commit: '80253fad', version: '0.2.0' }

const built = new BuiltPackages()
after(() => built.remove())

test('an older release on real kubelets, with Helm 3', async (t) => {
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
    assert.match(await kube.shell(`${AT_SEED} send /bin/busybox --to all --no-here --dest ${dest}`), /2 of 2 members have/)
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
})

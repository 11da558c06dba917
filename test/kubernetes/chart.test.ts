/** The Helm chart on real kubelets, by the manual's own commands. test/packages has the upgrade from an older chart. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { after, test } from 'node:test'
import { SampleArchive, sampleImage } from '#src/agent/images/archives/testing/sample-archives.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { VERSION } from '../install/testing/versions.ts'
import { MIB, sampleBytes } from '../testing/cluster.ts'
import { AT_SEED, blockOf, Kube, ROLLED_OUT, runOn, TOKENS, UPGRADE } from './testing/kube.ts'

const LAYER_BYTES = 30 * MIB
const TAINT = 'startup-taint.cluster-autoscaler.kubernetes.io/polycast'
/** The names and contents of a node's configuration. */
const NODE_FILES = 'cd /etc; find containerd polycast 2>/dev/null | sort | xargs sha256sum 2>&1 || true'
const PLANTED = 'planted-9f3a'
const SENT = 'example.com/sent:1'
const API_HOST = 'polycast-seeds-0.polycast-seeds.polycast.svc'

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

  await t.test(variation('a Deployment on both nodes takes one copy from the registry'), async () => {
    await kube.shell('kubectl create deployment app --image registry.example.com/app:1 --replicas 4; kubectl rollout status deployment app')
    assert.equal(await kube.shell('kubectl get pods -o jsonpath={..nodeName} | xargs -n1 | sort -u | xargs'), 'n1 n2\n')
    await assertOneCopy()
  })

  // This step replaces the seeds. It comes before the third node, which is switched off later and so must not get one.
  await t.test("a pod without a token gets nothing at any port, and one with the manual's token delivers", () => tryStranger(kube))

  await t.test(variation("a new node's first pod pulls through the cluster"), async () => {
    const tokens = await kube.shell(TOKENS)
    await kube.shell(`${blockOf('Nodes that come and go')}${ROLLED_OUT}`)
    assert.equal(await kube.shell(TOKENS), tokens, 'an upgrade keeps the tokens')
    await kube.shell(runOn('n3', 'app:1'))
    await kube.run('boot', 'n3', TAINT)
    await kube.shell('kubectl wait --for condition=Ready pod/on-n3 --timeout 3m')
    await assertOneCopy()
  })

  await t.test(
    variation('a node without an agent loses the taint at the time limit, and the account can change nothing else'),
    async () => {
      const node = {
        apiVersion: 'v1',
        kind: 'Node',
        metadata: { name: 'absent' },
        spec: { taints: [{ key: TAINT, effect: 'NoSchedule' }] },
      }
      await kube.shell(`${UPGRADE} --reuse-values --set nodes.taintTimeout=1s; kubectl create -f - <<< '${JSON.stringify(node)}'`)
      await kube.until(`kubectl get node absent -o jsonpath={.spec.taints} > ~/taints; ! grep -q ${TAINT} ~/taints`)
      // The test uses curl, because kubectl would read the node first, and the account is not allowed to.
      const patch = `curl -s --cacert ~/ca.pem https://api.example.com:6443/api/v1/nodes/n1 --resolve api.example.com:6443:127.0.0.1 -XPATCH \\
      -H "Authorization: Bearer $(cut -d, -f1 ~/tokens.csv)" -H 'Content-Type: application/merge-patch+json' \\
      -H 'Impersonate-User: system:serviceaccount:polycast:polycast-untaint'`
      for (const change of [{ metadata: { labels: { a: 'b' } } }, { spec: node.spec }])
        assert.match(await kube.shell(`${patch} -d '${JSON.stringify(change)}'`), /may only remove the taint/)
      await kube.shell('kubectl delete node absent')
    },
  )

  await t.test(variation('no delivery waits for a node that was switched off and deleted'), async () => {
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

/** Runs Polycast in a pod of another namespace, and tries the addresses of the release's pods and services from there. */
async function tryStranger(kube: Kube): Promise<void> {
  await kube.shell(blockOf('A token for a pod or a pipeline'))
  const archive = new SampleArchive()
  await putFile(
    path.join(kube.directory, 'sent.tar'),
    await archive.put('manifest.json', [archive.dockerImage(sampleImage([PLANTED]), [SENT])]).tar(),
  )
  const inSeed = 'k exec -i polycast-seeds-0 -c agent --'
  await kube.shell(`${inSeed} polycast image send - --to all < ~/sent.tar`)
  const sent = await kube.shell(`${inSeed} sh -c 'echo ${PLANTED} > /tmp/${PLANTED}; polycast send /tmp/${PLANTED} --to all --json'`)
  const [content] = /(?<="contentId": ?")\w+/.exec(sent)!
  const addressesOf = async (what: string): Promise<string[]> => (await kube.shell(`k get ${what}`)).match(/[\d.]+/g)!
  const [seed] = await addressesOf('pod polycast-seeds-0 -o jsonpath={.status.podIP}')
  const [node] = await addressesOf('node n1 -o jsonpath={.status.addresses[0].address}')
  const hosts = [seed!, node!, ...(await addressesOf('services -o jsonpath={..clusterIP}'))]
  const start = (name: string, spec: object): string =>
    `kubectl run ${name} --image registry.example.com/polycast:${VERSION} --overrides '${JSON.stringify({ spec: { nodeName: 'n1', ...spec } })}' \\
      --command -- sleep 9999; kubectl wait --for condition=Ready pod/${name} --timeout 3m`
  await kube.shell(start('stranger', { hostAliases: [{ ip: seed, hostnames: [API_HOST] }] }))
  await kube.shell(start('neighbour', { hostNetwork: true, securityContext: { runAsUser: 65_534 } }))
  const inPod = (pod: string, script: string): Promise<string> =>
    kube.shell(`kubectl exec -i ${pod} -- sh 2>&1 <<'END'\n${script}\nexit 0\nEND`)

  // A service drops the packets for a port that it lacks, so all requests run at once.
  const paths = `v1/members v1/deliveries v1/keys v1/contents/${content} v2/_catalog 'v2/sent/manifests/1?ns=example.com'`
  const askAll = (where: readonly string[]): string => `for host in ${where.join(' ')}; do for port in 501 5001 5002 7946 7947 7948 7951; do
      for path in ${paths}; do { timeout 5 wget -q -O /dev/null "http://$host:$port/$path" 2>/dev/null && echo "$host:$port/$path"; } & done
    done; done; wait; wget -q -O - http://${node}:7951/healthz`
  assert.match(await inPod('stranger', askAll(hosts)), /^{"status":"ok"}\s*$/)
  assert.match(await inPod('neighbour', askAll(['127.0.0.1'])), /^{"status":"ok"}\s*$/)
  assert.match(await kube.run('on', 'n1', 'curl', '-s', 'http://127.0.0.1:501/v2/sent/manifests/1?ns=example.com'), /"layers"/)
  const metrics = await inPod('stranger', `for host in ${seed} ${node}; do wget -q -O - http://$host:7951/metrics; done`)
  assert.deepEqual([metrics.includes('polycast_'), metrics.includes(PLANTED)], [true, false])

  const said = await inPod(
    'stranger',
    `token=$(polycast init --data /tmp/other --json | grep -o 'pc1[.][A-Za-z0-9_-]*' | head -1)
    for host in ${seed} ${node}; do echo $token | polycast join $host --data /tmp/joined --token - || echo "no join at $host"; done
    polycast agent --insecure --bind 0.0.0.0 --join ${hosts.join()} > /tmp/log 2>&1 &
    until polycast members > /dev/null 2>&1; do sleep 0.2; done
    polycast join ${seed} ${node} || echo 'no gossip'
    polycast get ${content} -o - || echo 'no content'
    polycast send /etc/passwd --to n1 --timeout 2s || echo 'no order'
    kill $!`,
  )
  assert.equal(said.match(/^no (join at|gossip|content|order)/gm)?.length, 5, said)
  assert.doesNotMatch(await kube.shell(`${AT_SEED} members`), /stranger/)
  for (const account of ['default:default', 'polycast:default'])
    await kube.shell(`k auth can-i get secret/polycast-node-token --as system:serviceaccount:${account} | grep -x no`)
  // The node's other users can read delivered files as their modes allow, and nothing else that names a member or a content.
  const search = `grep -rlsE '${PLANTED}|polycast-seeds|example.com' /var/lib/polycast --exclude-dir files || true`
  assert.equal(await kube.run('on', 'n1', 'setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', 'sh', '-c', search), '')

  const token = await kube.shell('kubectl get secret polycast -o jsonpath={.data.token} | base64 -d')
  const send = `POLYCAST_API=https://${API_HOST}:7948 polycast send /etc/passwd --to n1 --dest /var/lib/polycast/files/app --mkdir`
  assert.match(
    await inPod('stranger', `${send} || echo refused; POLYCAST_TOKEN=${token.trim()} ${send}`),
    /^refused$[^]*1 of 1 member has/m,
  )
}

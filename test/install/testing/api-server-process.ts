/** A real kube-apiserver with its etcd, on a machine of its own. It has no controllers and no nodes, so it only validates and admits. */
import assert from 'node:assert/strict'
import { copyFile, writeFile } from 'node:fs/promises'
import type { TestContext } from 'node:test'
import { until } from '../../testing/cluster.ts'
import { EngineHost } from '../../testing/engine-host.ts'
import { condaProgram, type Manifest } from './pods.ts'

const FLAGS = [
  ...['--etcd-servers=http://127.0.0.1:2379', '--advertise-address=192.0.2.1', '--service-cluster-ip-range=10.96.0.0/24'],
  ...['--cert-dir=/root/certs', '--token-auth-file=/root/tokens', '--allow-privileged', '--service-account-issuer=test'],
  ...['--service-account-key-file=/root/certificate.pem', '--service-account-signing-key-file=/root/key.pem'],
  // Controllers would make the default service accounts, and count what quotas have used.
  '--disable-admission-plugins=ServiceAccount,ResourceQuota',
]

export class ApiServer {
  readonly #host: EngineHost

  private constructor(host: EngineHost) {
    this.#host = host
  }

  /** Undefined where there can be none; the test is skipped then, and says why. */
  static async open(t: TestContext): Promise<ApiServer | undefined> {
    const program = condaProgram('kube-apiserver')
    if (program === '') return t.skip('NOT TESTED: kube-apiserver is not installed, nor micromamba to fetch it') as undefined
    const host = await EngineHost.open(t, 'etcd', 'curl')
    if (host === undefined) return undefined
    await writeFile(host.at('/root/tokens'), 'token,admin,1,system:masters\n')
    // The checkout may be in a folder that the machine hides.
    await copyFile(program, host.at('/root/kube-apiserver'))
    await host.start('etcd', 'ready to serve client requests', 'etcd', '--data-dir=/var/lib/etcd')
    await host.start('kube-apiserver', 'Serving securely', '/root/kube-apiserver', ...FLAGS)
    const server = new ApiServer(host)
    await until('the API server is ready', async () => (await server.#ask('/readyz')).code === 0)
    return server
  }

  /** Creates or changes an object. An unknown field or a warning fails the test. */
  async apply(manifest: Manifest, { isDryRun = false }: { readonly isDryRun?: boolean } = {}): Promise<void> {
    const { apiVersion, kind, metadata } = manifest
    const scope = metadata.namespace === undefined ? '' : `/namespaces/${metadata.namespace}`
    const route = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}${scope}/${kind.toLowerCase().replace(/y$/, 'ie')}s/${metadata.name}`
    const query = `fieldManager=test&fieldValidation=Strict${isDryRun ? '&dryRun=All' : ''}`
    const body = ['-XPATCH', '-HContent-Type: application/apply-patch+yaml', '--data-binary', JSON.stringify(manifest)]
    const { code, stdout } = await this.#ask(`${route}?${query}`, '--include', ...body)
    assert.equal(code, 0, `${kind} ${metadata.name}: ${stdout}`)
    assert.doesNotMatch(stdout, /^warning:/im)
  }

  /** Has the server judge a pod of a DaemonSet or StatefulSet. It checks less in their templates. */
  admitPodOf({ kind, metadata, spec }: Manifest): Promise<void> {
    const template = structuredClone(spec!.template)
    if (kind === 'StatefulSet') template.spec.volumes.push({ name: 'data' })
    return this.apply({ apiVersion: 'v1', kind: 'Pod', metadata, spec: template.spec as never }, { isDryRun: true })
  }

  #ask(route: string, ...flags: readonly string[]): ReturnType<EngineHost['run']> {
    return this.#host.run('curl', '-sk', '--fail-with-body', '-HAuthorization: Bearer token', ...flags, `https://127.0.0.1:6443${route}`)
  }
}

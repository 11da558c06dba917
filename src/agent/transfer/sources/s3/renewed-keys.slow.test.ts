/** AWS's real providers, against one local server that stands in for all their services. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { CERTIFICATE } from '../testing/certificate.ts'
import { UnrulyServer } from '../testing/unruly-server.ts'
import { findAccess, type Environment, type KeyOptions } from './find-access.ts'

const code = 'aws-settings-unusable'
const ROLE = 'arn:aws:iam::123456789012:role/reader'
const LATER = '2099-01-01T00:00:00Z'

interface Machine {
  readonly services: UnrulyServer
  readonly home: string
  /** Writes a file below the home, and returns its path. */
  readonly file: (name: string, bytes: string | Uint8Array) => Promise<string>
  /** The access key that is found. */
  readonly key: (variables?: Environment, options?: KeyOptions) => Promise<string | undefined>
}

function keysOf(id: string, Expiration: string = LATER): string {
  return JSON.stringify({ Version: 1, AccessKeyId: id, SecretAccessKey: 'secret', Token: 'token', SessionToken: 'token', Expiration })
}

async function machineFor(t: TestContext, scheme: 'http' | 'https' = 'http'): Promise<Machine> {
  const home = await mkdtemp(join(tmpdir(), 'polycast-test-'))
  const services = await UnrulyServer.start(scheme)
  t.after(() => Promise.all([services.close(), rm(home, { recursive: true })]))
  services.on('/', (request, response) => {
    void text(request).then((body) => {
      const form = new URLSearchParams(body)
      const action = form.get('Action')!
      const caller = form.get('WebIdentityToken') ?? /Credential=([^/]+)/.exec(request.headers.authorization ?? '')?.[1]
      const keys = `<AccessKeyId>role-of-${caller}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>${LATER}</Expiration>`
      response.end(`<${action}Response><${action}Result><Credentials>${keys}</Credentials></${action}Result></${action}Response>`)
    })
  })
  services.on('/federation/credentials?account_id=1&role_name=reader', (_, response) => {
    const roleCredentials = { accessKeyId: 'sso', secretAccessKey: 's', sessionToken: 't', expiration: Date.parse(LATER) }
    response.end(JSON.stringify({ roleCredentials }))
  })
  services.on('/latest/api/token', (_, response) => response.end('token'))
  services.on('/latest/meta-data/iam/security-credentials/', (_, response) => response.end('reader'))
  services.on('/latest/meta-data/iam/security-credentials/reader', (_, response) => response.end(keysOf('instance')))
  const { origin } = services.url('/')
  // A request for any other host would end at this server too, as its proxy.
  const environment = {
    HOME: home,
    PATH: process.env['PATH'],
    https_proxy: origin,
    AWS_ENDPOINT_URL: origin,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: origin,
  }
  return {
    services,
    home,
    async file(name, bytes) {
      await mkdir(dirname(join(home, name)), { recursive: true })
      await writeFile(join(home, name), bytes)
      return join(home, name)
    },
    key: async (variables, options) => (await findAccess({}, { ...environment, ...variables }, options)).credentials?.accessKeyId,
  }
}

test("a pod's role comes from an STS whose authority is in AWS_CA_BUNDLE", async (t) => {
  const { file, key } = await machineFor(t, 'https')
  const pod = { AWS_ROLE_ARN: ROLE, AWS_WEB_IDENTITY_TOKEN_FILE: await file('token', 'pod') }
  assert.equal(await key({ ...pod, AWS_CA_BUNDLE: await file('ca.pem', CERTIFICATE) }), 'role-of-pod')
  await assert.rejects(key(pod), { code, message: /no keys came from the role in AWS_ROLE_ARN: its certificate/ })
})

test('profiles with a role, SSO or aws login, in a file that was saved as UTF-16', async (t) => {
  const { file, key, services } = await machineFor(t)
  const config = `[profile my role]\nrole_arn = "${ROLE}"\nsource_profile = base\n[profile base]\nAWS_ACCESS_KEY_ID = base\naws_secret_access_key = s
[profile sso]\nsso_session = company\nsso_account_id = 1\nsso_role_name = reader\ndefaults_mode = auto
[sso-session company]\nsso_region = eu-west-1\nsso_start_url = ${services.url('/start').href}
[profile login]\nlogin_session = ann\n`
  await file('.aws/config', Buffer.from(`\ufeff${config.replaceAll('\n', '\r\n')}`, 'utf16le'))
  assert.equal(await key({ AWS_PROFILE: 'my role' }), 'role-of-base')
  await assert.rejects(key({ AWS_PROFILE: 'sso' }), { code, message: /the profile "sso" \(sso_session\).*aws sso login/ })
  const hash = (kind: string, name: string): string => createHash(kind).update(name).digest('hex')
  await file(`.aws/sso/cache/${hash('sha1', 'company')}.json`, JSON.stringify({ accessToken: 'a', expiresAt: LATER }))
  assert.equal(await key({ AWS_PROFILE: 'sso' }), 'sso')
  const accessToken = { accessKeyId: 'login', secretAccessKey: 's', sessionToken: 't', accountId: '1', expiresAt: LATER }
  const cached = await file(
    `${hash('sha256', 'ann')}.json`,
    JSON.stringify({ accessToken, clientId: 'c', refreshToken: 'r', dpopKey: 'k' }),
  )
  assert.equal(await key({ AWS_PROFILE: 'login', AWS_LOGIN_CACHE_DIRECTORY: dirname(cached) }), 'login')
  assert.ok(!services.requests.some(({ path }) => path.startsWith('/latest/')))
})

test('keys are kept for half of their life, and outlast an outage of their service until they expire', async (t) => {
  const { services, key } = await machineFor(t)
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2098-01-01T00:00:00Z') })
  services.on('/keys', (_, response, count) => {
    response
      .writeHead(count > 2 ? 500 : 200)
      .end(keysOf(`key-${count}`, new Date(Date.now() + 3_600_000).toISOString().replace('.000', '')))
  })
  const afterMinutes = (minutes: number): Promise<string | undefined> => {
    t.mock.timers.tick(minutes * 60_000)
    return key({ AWS_CONTAINER_CREDENTIALS_FULL_URI: services.url('/keys').href })
  }
  assert.deepEqual(await Promise.all([afterMinutes(0), afterMinutes(0)]), ['key-1', 'key-1'])
  assert.deepEqual([await afterMinutes(29), await afterMinutes(2), await afterMinutes(59)], ['key-1', 'key-2', 'key-2'])
  await assert.rejects(afterMinutes(2), { code, message: /the container's endpoint: .*500/ })
})

test('a program gives keys; if it fails, it is not run again and no other provider takes its place', async (t) => {
  const { file, key, home, services } = await machineFor(t)
  await file('my keys', keysOf('program'))
  await file('.aws/config', `[default]\ncredential_process = "cat"\n  "${home}/my keys"\n`)
  assert.equal(await key(), 'program')
  await file('.aws/config', `[default]\ncredential_process = echo hunter2 >>${home}/runs && echo locked >&2 && false\n`)
  const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: services.url('/keys').href }
  await assert.rejects(key(container), { code, message: /^(?!.*hunter2).*credential_process failed. locked/ })
  assert.deepEqual([await readFile(join(home, 'runs'), 'utf8'), services.requests], ['hunter2\n', []])
  services.on('/keys', () => undefined)
  await file('.aws/config', '')
  await assert.rejects(key(container, { timeoutMs: 1 }), { code, message: /no keys came from the container's endpoint within/ })
})

test('instance metadata is asked only where that is allowed, for a profile too', async (t) => {
  const { file, key, services } = await machineFor(t)
  const allowed = { mayAskInstanceMetadata: true }
  await file('.aws/config', `[profile a]\nrole_arn = ${ROLE}\nsource_profile = b\n[profile b]\ncredential_source = Ec2InstanceMetadata\n`)
  assert.equal(await key(), undefined)
  assert.equal(await key({ AWS_EC2_METADATA_DISABLED: 'True' }, allowed), undefined)
  await assert.rejects(key({ AWS_PROFILE: 'a' }), { code, message: /the option s3-instance-metadata/ })
  assert.deepEqual(services.requests, [])
  assert.deepEqual([await key({}, allowed), await key({ AWS_PROFILE: 'a' }, allowed)], ['instance', 'role-of-instance'])
})

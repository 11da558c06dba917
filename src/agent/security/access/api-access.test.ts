import assert from 'node:assert/strict'
import { chmod, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import type { TestContext } from 'node:test'
import { isPolycastError } from '../../../system/errors.ts'
import { authorityOf, readAccessToken } from './access-token.ts'
import { ApiAccess, OPERATOR } from './api-access.ts'
import type { ApiRole } from './api-access.ts'
import { apiTokenFile, makeApiToken } from './api-token.ts'
import { TrustFixture } from './testing/trust-fixture.ts'

const DAY_MS = 86_400_000
const now = Date.now()

async function directoryOf(t: TestContext): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-access-'))
  t.after(() => rm(directory, { recursive: true }))
  return directory
}

/** The role that this token is granted, or the code of the error. */
function verdict(access: ApiAccess, token: string | undefined, needed: ApiRole): string {
  try {
    return access.admit({ authorization: token === undefined ? undefined : `Bearer ${token}`, isFromHere: true }, needed).role
  } catch (error) {
    assert.ok(isPolycastError(error), String(error))
    return error.code
  }
}

test('the token of a node is made once, for its owner and his group, and another one counts as soon as it is there', async (t) => {
  const directory = await directoryOf(t)
  await Promise.all([makeApiToken(directory), makeApiToken(directory), makeApiToken(directory)])
  const file = apiTokenFile(directory)
  const token = (await readFile(file, 'utf8')).trim()
  assert.match(token, /^pcl1\.[\w-]{43}$/)
  assert.equal((await stat(file)).mode & 0o777, 0o640)
  await makeApiToken(directory)
  assert.equal((await readFile(file, 'utf8')).trim(), token)
  const access = new ApiAccess(directory, new TrustFixture(now).material('n1'), () => now)
  assert.equal(access.admit({ authorization: `bearer  ${token}`, isFromHere: false }, 'admin'), OPERATOR)
  await writeFile(file, 'pcl1.another\n')
  assert.equal(verdict(access, token, 'read'), 'token-refused')
  assert.equal(verdict(access, 'pcl1.another', 'admin'), 'admin')
  await writeFile(file, '')
  assert.equal(verdict(access, 'pcl1.', 'read'), 'token-refused', 'an empty file lets nobody in')
  await rm(file)
  assert.equal(verdict(access, 'pcl1.another', 'read'), 'token-refused')
  if (process.getuid?.() === 0) return
  await chmod(directory, 0o500)
  await assert.rejects(makeApiToken(directory), (error) => isPolycastError(error, 'data-dir-unusable'))
  await chmod(directory, 0o700)
})

test('a token with a role opens what takes that role, as long as its certificate holds', async (t) => {
  const trust = new TrustFixture(now)
  let clock = now
  const access = new ApiAccess(await directoryOf(t), trust.material('n1'), () => clock)
  const verdicts = (token: string | undefined): string[] =>
    (['none', 'read', 'deliver', 'admin'] as const).map((needed) => verdict(access, token, needed))
  assert.deepEqual(verdicts(undefined), ['none', 'token-needed', 'token-needed', 'token-needed'])
  assert.deepEqual(verdicts(trust.token({ name: 'eye', role: 'read' })), ['none', 'read', 'role-too-small', 'role-too-small'])
  const token = trust.token({ name: 'ci', role: 'deliver', to: 'role=web' })
  assert.deepEqual(verdicts(token), ['none', 'deliver', 'deliver', 'role-too-small'])
  const remote = access.admit({ authorization: `Bearer ${token}`, isFromHere: false }, 'deliver')
  assert.deepEqual([remote.isRemote, remote.signer?.identity.to], [true, 'role=web'])
  assert.deepEqual(verdicts(trust.token({ name: 'boss', role: 'admin' })), ['none', 'admin', 'admin', 'admin'])
  for (const role of ['node', 'seed'] as const) assert.equal(verdict(access, trust.token({ name: 'n2', role }), 'read'), 'token-refused')
  assert.equal(verdict(access, new TrustFixture(now).token({ name: 'ci', role: 'admin' }), 'read'), 'token-refused', 'of another cluster')
  clock = now + 2 * DAY_MS
  assert.throws(
    () => access.admit({ authorization: `Bearer ${token}`, isFromHere: true }, 'read'),
    /was refused: the certificate of ci expired/,
  )
  clock = now
  trust.revoked.push(readAccessToken(token)!.certificate.serialNumber.toLowerCase())
  access.use(trust.material('n1'))
  assert.equal(verdict(access, token, 'read'), 'token-refused')
})

test('a certificate without a token is refused, and so is a truncated or altered token', () => {
  const trust = new TrustFixture(now)
  const [token, other] = [trust.token({ name: 'a', role: 'admin' }), trust.token({ name: 'b', role: 'read' })]
  assert.equal(authorityOf(token), trust.authority.certificate)
  const [prefix, certificate, , authority] = token.split('.')
  assert.equal(readAccessToken([prefix, certificate, other.split('.')[2], authority].join('.')), undefined)
  for (const bad of ['', 'pca1.', token.slice(0, -authority!.length - 1), token.slice(5), token.replace('pca1.MII', 'pca1.MIJ')])
    assert.equal(readAccessToken(bad), undefined)
})

/** No seed is asked here: test/testbed/up.test.ts has the cases that need one. */
import assert from 'node:assert/strict'
import { chmod, chown, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { makeKey } from '../../credentials/certificates/certificates.ts'
import { makeJoinToken } from '../../credentials/certificates/join-token.ts'
import { beginCluster } from '../../security/trust/secure-node.ts'
import { configOf } from './agent-settings.ts'
import type { UpWish } from './operator.ts'
import { findStanding } from './own-standing.ts'

const NOBODY = 65_534

async function firstSeed(t: TestContext) {
  const data = await mkdtemp(join(tmpdir(), 'polycast-standing-'))
  t.after(() => rm(data, { recursive: true, force: true }))
  const path = (name: string): string => join(data, 'trust', name)
  await beginCluster(data, 's1', { host: '127.0.0.1', gossipPort: 0, swarmPort: 0 })
  await writeFile(path('seeds'), '[{"host":')
  const standing = async (wish: UpWish = {}, ...args: string[]): Promise<string> =>
    (await findStanding((await configOf({ args: ['--data', data, ...args], environment: {} })).config, wish, false)).type
  return { data, path, standing, token: makeJoinToken(await readFile(path('authorities.pem'), 'utf8')) }
}

test('each secret that is missing, empty or cut off is named, and only a token leads on', async (t) => {
  const { path, standing, token } = await firstSeed(t)
  for (const name of ['node.pem', 'node.key', 'authorities.pem', 'gossip-keys', 'authority.key']) {
    const whole = await readFile(path(name), 'utf8')
    const names = (reason: string): object => ({ code: 'trust-damaged', params: { path: path(name), reason } })
    await writeFile(path(name), whole.slice(0, whole.length / 2))
    await assert.rejects(standing(), names('it is cut off or garbled'))
    await writeFile(path(name), '')
    await assert.rejects(standing({ new: true }), names('it is empty'))
    assert.equal(await standing({ token }), 'damaged')
    await rm(path(name))
    // A plain member has no key of the authority.
    if (name !== 'authority.key') await assert.rejects(standing(), names('it is missing'))
    await writeFile(path(name), whole.replaceAll('\n', '\r\n'))
    assert.equal(await standing(), 'member', name)
  }
  await writeFile(path('node.key'), makeKey())
  await assert.rejects(standing(), /node\.key is damaged: it is not the key of the certificate/)
})

test("secrets that the agent's user cannot read are not replaced, whatever token is given", async (t) => {
  const { data, path, standing, token } = await firstSeed(t)
  await (process.getuid?.() === 0 ? chown(data, NOBODY, NOBODY) : chmod(path('node.key'), 0))
  await assert.rejects(standing({ token }), { code: 'trust-unreadable', advice: /chown/ })
})

test('another name, by flag or by option, needs a token of this cluster', async (t) => {
  const [{ standing, token }, other] = [await firstSeed(t), await firstSeed(t)]
  assert.equal(await standing({ name: 's1', token }), 'member')
  await assert.rejects(standing({ name: 'web2' }), { code: 'rename-needs-token' })
  assert.equal(await standing({ name: 'web2', token }), 'renamed')
  assert.equal(await standing({ token }, '--name', 'web2'), 'renamed')
  await assert.rejects(standing({ name: 'web2', token: other.token }), { code: 'other-cluster' })
})

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { TokenLog } from '../../credentials/certificates/token-log.ts'
import { TrustFiles } from '../../credentials/certificates/trust-files.ts'
import { RecordLog } from '../../../system/files/record-log.ts'
import { Ledger } from '../../deliveries/orders/ledger/ledger.ts'
import { shortenLedger } from './001-long-ledger.ts'
import { migrate } from './migrate.ts'

const RECEIPT = { member: 'web', status: 'done' }
const LEDGER = [
  { t: 'order', order: { id: 'open', createdAt: 5, members: { web: null, db: null } } },
  { t: 'order-receipt', id: 'open', receipt: RECEIPT },
  { t: 'get', get: { id: 'to-file', output: '/f', createdAt: 6 } },
  { t: 'get', get: { id: 'to-store', createdAt: 6 } },
  { t: 'inbound', inbound: { id: 'told', receivedAt: 7, receipt: RECEIPT } },
  { t: 'inbound', inbound: { id: 'untold', receivedAt: 8 } },
  { t: 'inbound-receipt', id: 'untold', receipt: RECEIPT },
]
const TOKENS = [...['used', 'gone', 'new'].map((id) => ({ made: { id }, hash: id })), { used: 'used', by: 'web' }, { removed: 'gone' }]
const MIGRATED = {
  orders: [['open', 5, ['done', undefined]]],
  gets: [true, false],
  inbounds: [7, 8],
  tokens: ['used used web', 'new new '],
}

/** A data directory in the forms of the first releases. */
async function oldDirectory(t: TestContext, ledger: readonly object[] = LEDGER): Promise<string> {
  const path = mkdtempSync(join(tmpdir(), 'polycast-test-'))
  t.after(() => rmSync(path, { recursive: true }))
  const log = await RecordLog.open(join(path, 'catalog'), () => undefined)
  await log.rewrite(ledger).finally(() => log.close())
  await new TrustFiles(path).add('tokens', [...TOKENS.map((entry) => JSON.stringify(entry)), '{"made":{"id":"cut'])
  return path
}

async function stateOf(directory: string): Promise<Record<keyof typeof MIGRATED, unknown[]>> {
  const ledger = await Ledger.open(join(directory, 'catalog'))
  await ledger.close()
  const tokens = await new TokenLog(new TrustFiles(directory)).read()
  return {
    orders: [...ledger.orders.values()].map(({ id, givenAt, members }) => [id, givenAt, Object.values(members).map((one) => one?.status)]),
    gets: [...ledger.gets.values()].map(({ isAttended }) => isAttended),
    inbounds: [...ledger.inbounds.values()].map(({ endedAt }) => endedAt),
    tokens: tokens.map(({ token, hash }) => `${token.id} ${hash} ${token.usedBy.join()}`),
  }
}

test('old records get their missing fields, and steps that run again change nothing', async (t) => {
  const directory = await oldDirectory(t)
  await migrate(directory)
  assert.deepEqual(await stateOf(directory), MIGRATED)
  const look = (): unknown => [statSync(join(directory, 'catalog')).ino, readFileSync(join(directory, 'trust/tokens'), 'utf8')]
  const before = look()
  rmSync(join(directory, 'migrated'))
  await migrate(directory)
  assert.deepEqual(look(), before)
  assert.match(readFileSync(join(directory, 'trust/tokens'), 'utf8'), /^\{"used":"used","by":"web"\}$/m, '0.6.0 still sees the use')
})

test('only the steps after the marked one run', async (t) => {
  const directory = await oldDirectory(t)
  writeFileSync(join(directory, 'migrated'), '2\n')
  await migrate(directory)
  const { orders, tokens } = await stateOf(directory)
  assert.deepEqual([orders, tokens], [[['open', undefined, ['done', undefined]]], MIGRATED.tokens])
})

test('a process that is killed before or after any rename loses nothing', async (t) => {
  const script = `
    import fs from 'node:fs/promises'
    const [rename, point] = [fs.rename, Number(process.argv[2])]
    let passed = 0
    const pass = () => passed++ === point && process.kill(process.pid, 'SIGKILL')
    fs.rename = async (from, to) => (pass(), await rename(from, to), pass())
    process.getBuiltinModule('node:module').syncBuiltinESMExports()
    await (await import(${JSON.stringify(import.meta.resolve('./migrate.js'))})).migrate(process.argv[1])`
  let kills = 0
  for (; ; kills++) {
    const directory = await oldDirectory(t)
    const { signal, status, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', script, directory, String(kills)])
    assert.equal(existsSync(join(directory, 'migrated')), signal === null, String(stderr))
    await migrate(directory)
    assert.deepEqual(await stateOf(directory), MIGRATED)
    if (status === 0) break
  }
  assert.ok(kills >= 4, 'the ledger and the tokens were each replaced')
})

test('a damaged ledger drops its open work, as it does without a migration', async (t) => {
  const directory = await oldDirectory(t)
  const path = join(directory, 'catalog')
  const bytes = readFileSync(path)
  bytes[bytes.indexOf('to-file')]! ^= 1
  writeFileSync(path, bytes)
  await migrate(directory)
  const ledger = await Ledger.open(path)
  await ledger.close()
  assert.deepEqual([ledger.orders.get('open')?.ended?.isCancelled, ledger.orders.get('open')?.givenAt], [true, 5])
})

test('a long ledger loses only the deliveries that its replay would forget', async (t) => {
  const ended = Array.from({ length: 1100 }, (_, number) => [
    { t: 'order', order: { id: `d${number}`, createdAt: 1, members: {} } },
    { t: 'order-ended', id: `d${number}`, at: 2, untold: ['web'] },
  ])
  const [long, plain] = [await oldDirectory(t, [...LEDGER, ...ended.flat()]), await oldDirectory(t, [...LEDGER, ...ended.flat()])]
  await shortenLedger(long, 1)
  assert.ok(!readFileSync(join(long, 'catalog')).includes('"d0"'))
  assert.deepEqual(await stateOf(long), await stateOf(plain))
})

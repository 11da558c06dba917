/** `s3://` sources with real agents and a real server: objects, prefixes, failures, and where the keys are afterwards. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { mkdir, open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import type { GetInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import type { ErrorBody } from '#src/system/errors.js'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { S3Access } from '#src/agent/transfer/sources/s3/access.js'
import { dayKeyOf } from '#src/agent/transfer/sources/s3/signature.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { Cluster, MAIN, MIB, sampleBytes, until, watchCli, type Agent, type CliResult } from '../testing/cluster.ts'
import { Minio, REGION, skipWithoutMinio as skip, type Fault, type Keys, type Passed } from './testing/minio.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'

const BIG = sampleBytes('big', 3 * MIB)
const ODD_KEYS = ['a b.txt', 'c++ 1+1.rpm', '50%.txt', '%41', 'grüße/日本語 😀', '..a/b../.c', "q?x=1&y#z;'(*)!", '<&>"']

// Keeps the AWS keys and files of the user who runs the tests out of them.
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]
process.env['AWS_CONFIG_FILE'] = process.env['AWS_SHARED_CREDENTIALS_FILE'] = '/dev/null'

test('sources in S3', { skip }, async (t) => {
  const [minio, cluster] = await Promise.all([Minio.open(t), Cluster.open(t)])
  const { endpoint, keys } = minio
  const ownKeys = await minio.temporaryKeys('s3:GetObject')
  const ownFile = await cluster.file('agent-credentials', Buffer.from(profileOf('fleet', ownKeys)))
  const common = ['--log-level', 'debug', '--source-retry-pause', '10ms', '--s3-endpoint', endpoint]
  const [seed, asker, other] = (await cluster.startAll(['seed', 'asker', 'other'], (name) => ({
    flags: [...common, ...(name === 'seed' ? ['--tag', 'role=seed'] : name === 'other' ? ['--s3-profile', 'fleet'] : [])],
    ...(name === 'other' ? { launcher: ['env', `AWS_SHARED_CREDENTIALS_FILE=${ownFile}`] } : {}),
  }))) as [Agent, Agent, Agent]
  await until('all know the version of the seed', async () => {
    const lists = await Promise.all([asker, other].map((agent) => agent.api<MemberList>('GET', '/v1/members')))
    return lists.every(({ members }) => members.some((member) => member.name === 'seed' && member.version !== undefined))
  })
  await Promise.all([minio.makeBucket('private'), minio.makeBucket('public', true)])
  await minio.put('private/app/big.bin', BIG)
  const access: S3Access = { endpoint, region: REGION, credentials: keys }
  const variables = {
    AWS_ENDPOINT_URL: endpoint,
    AWS_REGION: REGION,
    AWS_ACCESS_KEY_ID: keys.accessKeyId,
    AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
  }
  let outputs = 0
  const newPath = (): string => path.join(cluster.directory, `out-${outputs++}`)
  const read = async (source: string, s3: S3Access | undefined, agent: Agent = asker): Promise<Buffer> => {
    const output = newPath()
    assert.equal((await get(agent, { source, s3, output })).error, undefined)
    return readFile(output)
  }

  await t.test('an object is read once for all, by the seed, and not again until it changes', async () => {
    const sent = await cli(asker, variables, 'send', 's3://private/app/big.bin', '--to', 'all')
    assert.equal(sent.code, 0, sent.stderr)
    assert.deepEqual(await readFile(other.received('big.bin')), BIG)
    assert.deepEqual(await read('s3://private/app/big.bin', access), BIG)
    assert.deepEqual(statuses(minio.takePassed()), [200, 304])
    assert.deepEqual(
      [seed, asker].map((agent) => agent.logged('fetching from the source').length),
      [1, 0],
    )
    await minio.put('private/app/big.bin', 'second')
    assert.equal(String(await read('s3://private/app/big.bin', access)), 'second')
  })

  await t.test('keys are taken as they are written', async () => {
    for (const key of ODD_KEYS) await minio.put(`private/odd/${key}`, key)
    for (const key of ODD_KEYS) assert.equal(String(await read(`s3://private/odd/${key}`, access)), key)
    await minio.put('private/twin', '%41')
    assert.equal((await get(asker, { source: 's3://private/twin', s3: access })).result?.name, 'twin')
    const output = newPath()
    assert.equal((await get(asker, { source: 's3://private/odd/', s3: access, output })).error, undefined)
    assert.deepEqual(await filesIn(output), Object.fromEntries(ODD_KEYS.map((key) => [key, key])))
  })

  const session = await minio.temporaryKeys('s3:GetObject')
  await t.test('a profile with a session token, saved on Windows', async () => {
    const saved = (text: string): Buffer => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`)
    await cluster.file('home/.aws/credentials', saved(profileOf('ci', session)))
    await cluster.file('home/.aws/config', saved(`[profile ci]\nregion = ${REGION}\nendpoint_url = ${endpoint}\n`))
    const home = { HOME: path.join(cluster.directory, 'home') }
    const got = await cli(asker, home, 'get', 's3://private/odd/a b.txt', '--s3-profile', 'ci', '-o', '-')
    assert.deepEqual([got.code, got.stdout], [0, 'a b.txt'], got.stderr)
  })

  await t.test("a public bucket, a region that nobody names, the key of a day, and the agent's own keys", async () => {
    await minio.put('public/dir/x', 'open')
    assert.equal(String(await read('s3://public/dir/x', undefined)), 'open')
    assert.equal((await get(asker, { source: 's3://public' })).result?.name, 'public')
    assert.equal(String(await read('s3://private/odd/50%.txt', { endpoint, credentials: keys })), '50%.txt')
    assert.equal(String(await read('s3://private/odd/50%.txt', { endpoint, credentials: ofDay(keys, Date.now()) })), '50%.txt')
    assert.equal(String(await read('s3://private/odd/50%.txt', undefined, other)), '50%.txt')
    for (const s3 of [{ anonymous: true }, { endpoint: endpoint.replace('127.0.0.1', 'localhost') }])
      assert.match((await get(other, { source: 's3://private/odd/50%.txt', s3 })).error?.advice ?? '', /with no keys/)
  })

  await t.test(variation("a configured region is only the first try, even where the store does not name the bucket's"), async () => {
    for (const bucket of ['named', 'unnamed']) {
      await minio.makeBucket(bucket)
      await minio.put(`${bucket}/x`, bucket)
      if (bucket === 'unnamed') minio.fault = inTurn(refuse(400, 'IllegalLocationConstraintException'))
      const got = await cli(asker, { ...variables, AWS_REGION: 'us-west-2' }, 'get', `s3://${bucket}/x`, '-o', '-')
      assert.deepEqual([got.code, got.stdout], [0, bucket], got.stderr)
    }
    minio.fault = undefined
  })

  await t.test(variation("a command renews the keys of its user's credential_process, and the prefix goes on with them"), async () => {
    const listOnly = await minio.temporaryKeys('s3:ListBucket')
    const runs = newPath()
    // Until the listing the program gives keys that may not read. From then on it counts its runs, and the second one never ends.
    const script = `const fs = require('node:fs'), isListed = fs.existsSync('${runs}')
      if (isListed) fs.appendFileSync('${runs}', 'x')
      const keys = isListed ? ${JSON.stringify(session)} : ${JSON.stringify(listOnly)}
      if (isListed && fs.statSync('${runs}').size > 1) setInterval(() => process.stdout.write(' '), 50)
      else console.log(JSON.stringify({ Version: 1, AccessKeyId: keys.accessKeyId, SecretAccessKey: keys.secretAccessKey,
        SessionToken: keys.sessionToken, Expiration: new Date(Date.now() + 3000) }))`
    const program = `${process.execPath} ${await cluster.file('keys.cjs', Buffer.from(script))}`
    const AWS_CONFIG_FILE = await cluster.file('process-config', Buffer.from(`[default]\ncredential_process = ${program}\n`))
    const expired = refuse(400, 'ExpiredToken')
    minio.fault = (passed, ...rest) => {
      if (passed.isListing) writeFileSync(runs, '')
      // A second run shows that the agent has the keys of the first.
      if (passed.status === 403) void until('renewed', async () => (await stat(runs)).size > 1).then(() => expired(passed, ...rest))
      return passed.status === 403
    }
    const [env, output] = [{ AWS_CONFIG_FILE, AWS_ENDPOINT_URL: endpoint, AWS_REGION: REGION }, newPath()]
    for (const [command, flags, directory] of [
      ['get', ['-o', output], output],
      ['send', ['--to', 'all'], other.received('long')],
    ] as const) {
      await rm(runs, { force: true })
      await minio.put('private/long/x', command)
      const { code, stderr } = await cli(asker, env, command, 's3://private/long/', ...flags)
      assert.equal(code, 0, stderr)
      assert.deepEqual(await filesIn(directory), { x: command })
    }
    minio.fault = undefined
  })

  await t.test(variation("a prefix goes on with the agent's new keys when the store refuses its first ones"), async () => {
    const listOnly = await minio.temporaryKeys('s3:ListBucket')
    await writeFile(ownFile, profileOf('fleet', listOnly))
    await minio.put('private/renewed/x', 'read')
    minio.fault = ({ isListing }) => {
      if (isListing) writeFileSync(ownFile, profileOf('fleet', ownKeys))
      return false
    }
    minio.takePassed()
    const output = newPath()
    assert.equal((await get(other, { source: 's3://private/renewed/', s3: { region: REGION }, output })).error, undefined)
    assert.deepEqual([await filesIn(output), statuses(minio.takePassed())], [{ x: 'read' }, [200, 403, 200]])
    minio.fault = undefined
  })

  await t.test('archived objects are refused, or left out and named, unless they are restored or were delivered before', async () => {
    await minio.put('private/cold/delivered', 'delivered')
    assert.equal((await get(asker, { source: 's3://private/cold/', s3: access })).error, undefined)
    for (const key of ['restored', 'deep/archived']) await minio.put(`private/cold/${key}`, key)
    minio.fault = (passed, answer, response) => {
      if (!passed.isListing) return !passed.path.endsWith('/restored') && refuse(403, 'InvalidObjectState')(passed, answer, response)
      void buffer(answer).then((xml) => response.end(String(xml).replaceAll('STANDARD', 'GLACIER')))
      return true
    }
    const output = newPath()
    assert.equal((await get(asker, { source: 's3://private/cold/', s3: access, output })).error?.code, 'source-incomplete')
    const refused = await cli(asker, variables, 'send', 's3://private/cold/', '--to', 'all')
    assert.match(refused.stderr, /deep\/archived was left out.*--exclude.*--allow source-incomplete/s)
    assert.equal(refused.code, 1)
    const excluded = await cli(
      asker,
      variables,
      'send',
      's3://private/cold/',
      '--to',
      'all',
      '--dry-run',
      '--exclude',
      'archived',
      '--exclude',
      'delivered',
    )
    assert.equal(excluded.code, 0, excluded.stderr)
    const { result } = await get(asker, { source: 's3://private/cold/', s3: access, output, allow: ['source-incomplete'] })
    assert.deepEqual(await filesIn(output), { delivered: 'delivered', restored: 'restored' })
    assert.deepEqual(result?.warnings, ['s3://private/cold/deep/archived was left out: it is archived, and has to be restored first.'])
    await mkdir(other.received('cold/deep'), { recursive: true })
    await writeFile(other.received('cold/deep/archived'), 'kept')
    const sent = await cli(asker, variables, 'send', 's3://private/cold/', '--to', 'all', '--delete', '--allow', 'source-incomplete')
    assert.equal(sent.code, 0, sent.stderr)
    assert.deepEqual(await filesIn(other.received('cold')), { 'deep/archived': 'kept', delivered: 'delivered', restored: 'restored' })
    const included = await cli(asker, variables, 'send', 's3://private/cold/', '--to', 'all', '--delete', '--include', 'archived')
    assert.match(included.stderr, /deep\/archived is archived/)
    assert.equal(await readFile(other.received('cold/deep/archived'), 'utf8'), 'kept')
    for (const source of ['s3://private/cold/deep/', 's3://private/cold/deep/archived'])
      assert.equal((await get(asker, { source, s3: access })).error?.code, 'object-archived')
    await minio.put('private/cold/.polycastignore', '/uploads/')
    assert.match((await get(asker, { source: 's3://private/cold/', s3: access })).error?.message ?? '', /\.polycastignore is archived/)
    minio.fault = undefined
  })

  await t.test(variation('each fault is named'), async () => {
    const faults: [source: string, s3: S3Access, words: RegExp][] = [
      ['s3://private/odd/%41', { credentials: { ...keys, secretAccessKey: 'wrong' } }, /the secret key is wrong/],
      ['s3://private/odd/', { credentials: { ...keys, secretAccessKey: 'wrong' } }, /the secret key is wrong/],
      ['s3://private/odd/%41', { credentials: { ...keys, accessKeyId: 'nobody' } }, /does not know the access key/],
      ['s3://private/odd/%41', { credentials: { ...session, sessionToken: 'wrong' } }, /session token/],
      ['s3://private/odd/%41', { region: 'us-west-2' }, /the bucket is in the region eu-test-1, not in us-west-2/],
      ['s3://private/odd/', { region: 'us-west-2' }, /the bucket is in the region eu-test-1, not in us-west-2/],
      ['s3://private/odd/%41', { credentials: ofDay(keys, Date.now() + 3_600_000) }, /the clock of the machine that signed is .* ahead/],
      ['s3://private/odd/%41', { anonymous: true }, /may not be read without keys/],
      ['s3://private/odd/', { credentials: session }, /these keys may not list it/],
      ['s3://missing/x', {}, /there is no such bucket/],
      ['s3://missing/x/', {}, /there is no such bucket/],
      ['s3://private/odd', {}, /the bucket has no object with this key/],
      ['s3://private/od/', {}, /no key begins with this prefix/],
    ]
    for (const [source, s3, words] of faults) {
      const { error } = await get(asker, { source, s3: { ...access, ...s3 } })
      assert.match(error?.message ?? '', words)
      assert.ok(error!.code.startsWith('object-') && error!.message.includes(source), error!.message)
    }
    const refused = await cli(asker, { ...variables, AWS_SECRET_ACCESS_KEY: 'wrong' }, 'send', 's3://private/odd/%41', '--to', 'all')
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /the secret key is wrong.*the variables AWS_ACCESS_KEY_ID/s)
  })

  await t.test(variation('SlowDown is waited out, and a cut transfer goes on by a range'), async () => {
    await minio.put('private/cut.bin', BIG.subarray(1))
    minio.takePassed()
    minio.fault = inTurn(slowDown, slowDown, cutAfter(MIB))
    assert.deepEqual(await read('s3://private/cut.bin', access), BIG.subarray(1))
    const passed = minio.takePassed()
    assert.deepEqual(statuses(passed), [200, 200, 200, 206])
    assert.match(passed[3]!.range!, /^bytes=[1-9]\d*-$/)
    minio.fault = slowDown
    assert.match((await get(asker, { source: 's3://private/odd/', s3: access })).error?.message ?? '', /HTTP 503.*SlowDown/)
    minio.fault = undefined
  })

  await t.test('an object that changes while it is read gives no content', async () => {
    for (const source of ['s3://private/changing/x', 's3://private/changing/']) {
      await minio.put('private/changing/x', sampleBytes(source, 2 * MIB))
      const cut = inTurn(cutAfter(MIB, () => minio.put('private/changing/x', sampleBytes('other', 2 * MIB))))
      minio.fault = (passed, ...rest) => !passed.isListing && cut(passed, ...rest)
      const output = newPath()
      assert.equal((await get(asker, { source, s3: access, output })).error?.code, 'source-changed')
      await assert.rejects(stat(output))
    }
    minio.fault = undefined
  })

  await t.test('a prefix is one directory, and only its changed objects are read again', async () => {
    const long = 'x'.repeat(128)
    const files: Record<string, string> = { empty: '', 'a/b/c': 'deep', 'a.txt': long.repeat(10_000) }
    for (let i = 0; i < 40; i++) files[`many/${i}`] = `file ${i}`
    await Promise.all(Object.entries({ ...files, 'folder/': '' }).map(([key, text]) => minio.put(`private/site/${key}`, text)))
    await minio.put('private/site-old/x', 'not below the prefix')
    const send = async (): Promise<string[]> => {
      minio.takePassed()
      const sent = await cli(asker, variables, 'send', 's3://private/site/', '--to', 'all', '--delete')
      assert.equal(sent.code, 0, sent.stderr)
      assert.deepEqual(await filesIn(other.received('site')), files)
      return objectsIn(minio.takePassed())
    }
    assert.equal((await send()).length, 42)
    assert.ok((await stat(other.received('site/folder'))).isDirectory())
    assert.deepEqual(await send(), [])
    await minio.put('private/site/many/7', (files['many/7'] = 'another length'))
    await minio.remove('private/site/a/b/c')
    delete files['a/b/c']
    assert.deepEqual(await send(), ['/private/site/many/7'])
    assert.equal(asker.logged('fetching from the source').length, 0)
  })

  await t.test('rules apply to a prefix, and one without files needs --allow-empty', async () => {
    const objects = { '.polycastignore': '*.log\r\n', 'a.log': 'x', 'b.tmp': 'x', index: 'x' }
    await Promise.all(Object.entries({ ...objects, '': '' }).map(([key, text]) => minio.put(`private/chosen/${key}`, text)))
    const send = (...flags: string[]): Promise<CliResult> =>
      cli(asker, variables, 'send', 's3://private/chosen/', '--to', 'all', '--no-here', ...flags)
    await mkdir(other.received('chosen'))
    for (const name of ['own.log', 'own.tmp', 'own']) await writeFile(other.received(`chosen/${name}`), '')
    assert.match((await send('--dry-run', '--delete', '--max-delete', '2')).stdout, /other: would write 3 files, remove 2 files/)
    assert.equal((await send('--delete', '--max-delete', '1', '--exclude', '*.tmp')).code, 0)
    assert.deepEqual((await readdir(other.received('chosen'))).toSorted(), ['.polycastignore', 'index', 'own.log', 'own.tmp'])
    for (const key of Object.keys(objects)) await minio.remove(`private/chosen/${key}`)
    assert.match((await send()).stderr, /--allow-empty/)
    assert.match((await send('--allow-empty')).stdout, /other: done .* 2 files removed/)
  })

  await t.test('while the store is down, the last content of a prefix comes with its rules', async () => {
    await Promise.all([minio.put('public/last/.polycastignore', '*.log'), minio.put('public/last/index', 'x')])
    const source = 's3://public/last/'
    assert.equal((await get(asker, { source })).error, undefined)
    minio.fault = slowDown
    await mkdir(other.received('last'))
    for (const name of ['own.log', 'own']) await writeFile(other.received(`last/${name}`), '')
    const sent = await cli(asker, {}, 'send', source, '--to', 'name=other', '--delete', '--max-delete', '1', '--stale-if-error')
    assert.equal(sent.code, 0, sent.stderr)
    assert.match(sent.stderr, /last known content/)
    assert.deepEqual((await readdir(other.received('last'))).toSorted(), ['.polycastignore', 'index', 'own.log'])
    minio.fault = undefined
  })

  await t.test('keys that cannot be paths are refused, or else named, by get and send', async () => {
    const bad = '<Contents><Key>site/../../x</Key><Size>1</Size></Contents></ListBucketResult>'
    minio.fault = ({ isListing }, answer, response) => {
      if (isListing) void buffer(answer).then((xml) => response.end(String(xml).replace('</ListBucketResult>', bad)))
      return isListing
    }
    const output = newPath()
    await mkdir(output)
    for (const args of [
      ['get', '-o', path.join(output, 'site')],
      ['send', '--to', 'all'],
    ]) {
      assert.equal((await cli(asker, variables, ...args, 's3://private/site/')).code, 1)
      const result = await cli(asker, variables, ...args, 's3://private/site/', '--allow', 'source-incomplete')
      assert.equal(result.code, 0, result.stderr)
      assert.match(result.stderr, /s3:\/\/private\/site\/\.\.\/\.\.\/x was left out: the name "\.\." could lead out/)
    }
    assert.deepEqual(await readdir(output), ['site'])
    minio.fault = undefined
  })

  await t.test('no key is on a disk or in a log, and the secret key is on no other node', async () => {
    const secrets = [keys, session, ownKeys].flatMap((one) => Object.values(one) as string[])
    for (const agent of cluster.agents) {
      const written = JSON.stringify(agent.log) + Object.values(await filesIn(agent.dataDirectory)).join('')
      for (const secret of [...secrets, 'X-Amz-Signature']) assert.ok(!written.includes(secret), agent.name)
    }
    await read('s3://private/odd/%41', access)
    assert.deepEqual(await Promise.all([asker, seed].map((agent) => isInMemory(agent, keys.secretAccessKey))), [true, false])
  })

  await t.test('in a secured cluster, keys that may only list a prefix do not get what other keys have read', async () => {
    const secured = new SecuredCluster(cluster)
    const [ofSeed, ofNode] = [await secured.directory('s', 'seed'), await secured.directory('n')]
    const [, node] = await cluster.startAll(['s', 'n'], (name) => ({ dataDirectory: name === 's' ? ofSeed : ofNode }))
    assert.equal((await get(node!, { source: 's3://private/site/', s3: access })).result?.from, 'cluster')
    const credentials = await minio.temporaryKeys('s3:ListBucket')
    assert.match(
      (await get(node!, { source: 's3://private/site/', s3: { ...access, credentials } })).error?.message ?? '',
      /s3:\/\/private\/site\/a\.txt: these keys may not read it/,
    )
  })
})

/** A command of a user who has these variables, and no others. */
function cli(agent: Agent, env: Record<string, string>, ...args: string[]): Promise<CliResult> {
  const options = { env: { HOME: '/nonexistent', ...env } }
  return watchCli(spawn(process.execPath, [MAIN, ...args, '--api', agent.http], { ...options, stdio: ['ignore', 'pipe', 'pipe'] })).result
}

async function get(agent: Agent, order: { source: string; s3?: S3Access; output?: string; allow?: string[] }): Promise<GetInfo> {
  const answer = await agent.api<GetInfo | { get: GetInfo; error: ErrorBody }>('POST', '/v1/gets?reply=end', order)
  return 'get' in answer ? answer.get : answer
}

function profileOf(name: string, { accessKeyId, secretAccessKey, sessionToken }: Keys): string {
  return `[${name}]\naws_access_key_id = ${accessKeyId}\naws_secret_access_key = ${secretAccessKey}\naws_session_token = ${sessionToken}\n`
}

function ofDay({ accessKeyId, secretAccessKey }: Keys, now: number): NonNullable<S3Access['credentials']> {
  return { accessKeyId, dayKey: dayKeyOf(secretAccessKey, { region: REGION, now }) }
}

function statuses(passed: readonly Passed[]): number[] {
  return passed.map(({ status }) => status)
}

function objectsIn(passed: readonly Passed[]): string[] {
  return passed.filter(({ isListing }) => !isListing).map((one) => one.path)
}

/** One fault for each of the next requests. */
function inTurn(...faults: Fault[]): Fault {
  return (...request) => faults.shift()?.(...request) === true
}

function refuse(status: number, code: string): Fault {
  return (_passed, _answer, response) => {
    response.writeHead(status, { 'content-type': 'application/xml' }).end(`<Error><Code>${code}</Code></Error>`)
    return true
  }
}

const slowDown = refuse(503, 'SlowDown')

function cutAfter(bytes: number, meanwhile: () => Promise<void> = () => Promise.resolve()): Fault {
  return ({ status }, answer, response) => {
    void buffer(answer).then(async (body) => {
      await new Promise((resolve) => response.writeHead(status, answer.headers).write(body.subarray(0, bytes), resolve))
      await meanwhile()
      response.socket?.end()
    })
    return true
  }
}

/** The files below a directory with their text, by their paths. */
async function filesIn(directory: string): Promise<Record<string, string>> {
  const files: Record<string, string> = {}
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const file = path.join(entry.parentPath, entry.name)
    if (entry.isFile()) files[path.relative(directory, file)] = await readFile(file, 'utf8')
  }
  return files
}

/** Whether a text is anywhere in the writable memory of an agent of this test. */
async function isInMemory({ pid }: Agent, text: string): Promise<boolean> {
  const memory = await open(`/proc/${pid}/mem`)
  const piece = Buffer.alloc(4 * MIB)
  try {
    const regions = (await readFile(`/proc/${pid}/smaps`, 'utf8')).matchAll(/^([0-9a-f]+)-([0-9a-f]+) rw-p .*?^Rss: +(\d+)/gms)
    for (const [, begin, end, resident] of regions) {
      const last = resident === '0' ? 0 : Number.parseInt(end!, 16)
      for (let at = Number.parseInt(begin!, 16); at < last; at += piece.length - text.length) {
        // A region may be given back meanwhile.
        const { bytesRead } = await memory.read(piece, 0, Math.min(piece.length, last - at), at).catch(() => ({ bytesRead: 0 }))
        if (piece.subarray(0, bytesRead).includes(text)) return true
      }
    }
    return false
  } finally {
    await memory.close()
  }
}

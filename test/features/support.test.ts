/** `polycast support` at a real agent that has a secret in every place where one can be: while it runs, hangs and is down. */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { test } from 'node:test'
import { Cluster, MAIN, until, watchCli, type CliResult } from '../testing/cluster.ts'
import { SecuredCluster } from '../testing/secured-directory.ts'
import type { NewToken } from '#src/agent/security/trust/trust-api.js'

/** Each planted secret has this in it. No rule of the program knows its form. */
const MARKER = 'zqplanted'

test('an archive for support', async (t) => {
  const cluster = await Cluster.open(t)
  const inside = (name: string): string => path.join(cluster.directory, name)
  const write = (name: string, text: string): Promise<string> => cluster.file(name, Buffer.from(text))
  // It stands for a source, a store and a proxy, and repeats all that it was told, as their error pages do.
  const server = createServer((request, response) => response.writeHead(403).end(JSON.stringify([request.url, request.headers])))
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const configText = [
    'log-level: trace',
    `tags: { role: web, db-password: ${MARKER}-tag }`,
    `https-proxy: http://${MARKER}-user:${MARKER}-proxy@${host}`,
    `s3-endpoint: http://${host}`,
    `gossip-label: ${MARKER}-label`,
    `catalog-user-file: ${await write('etcd-user', `polycast:${MARKER}-etcd`)}`,
    `catalog: etcd://${host}`,
    `preheat-key-file: ${await write('preheat-key', `${MARKER}-preheat`)}`,
    `hooks: ["restart=echo ${MARKER}-hook $ODD_NAME; exit 1"]`,
    `event-handlers: ["user:deploy=echo ${MARKER}-handler $ODD_NAME; echo $ODD_NAME >&2; exit 1"]`,
  ].join('\n')
  const config = await write('agent.yaml', configText)
  const journalctl = await write('bin/journalctl', `#!/bin/sh\nsed 's/^/2026-12-26T06:00:00+0000 s polycast[7]: /' ${inside('stderr')}\n`)
  chmodSync(journalctl, 0o755)
  const environment = {
    ODD_NAME: `${MARKER}-environment`,
    AWS_ACCESS_KEY_ID: `${MARKER}-id`,
    AWS_SECRET_ACCESS_KEY: `${MARKER}-aws`,
    AWS_SESSION_TOKEN: `${MARKER}-session`,
    POLYCAST_HTTP_PROXY: `http://user:${MARKER}-variable@${host}`,
    PATH: `${inside('bin')}:${process.env['PATH']}`,
  }
  const dataDirectory = await new SecuredCluster(cluster).directory('s', 'seed')
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`)
  const launcher = ['env', ...variables, 'sh', '-c', `exec "$@" 2>>${inside('stderr')}`, 'sh']
  const agent = await cluster.start('s', { dataDirectory, flags: ['--config', config], launcher })
  const logged = (text: string): Promise<void> => until(`it logs ${text}`, () => readFileSync(inside('stderr'), 'utf8').includes(text))

  const tokens = await Promise.all(['node', 'read'].map((role) => agent.api<NewToken>('POST', '/v1/tokens', { role })))
  const send = (order: object): Promise<unknown> => agent.api('POST', '/v1/deliveries?reply=end', { selector: 'all', here: true, ...order })
  await send({ source: `http://user:${MARKER}-url@${host}/app.tar?odd=${MARKER}-query&X-Amz-Signature=${MARKER}-signature` })
  await send({ source: `http://${host}/b.tar`, headers: { 'x-odd': `${MARKER}-header` } })
  await send({ source: 's3://bucket/key' })
  assert.match(JSON.stringify(await send({ source: await write('app', `${MARKER}-content`), hook: 'restart' })), /zqplanted-hook/)
  assert.equal((await agent.cli('event', 'deploy', `${MARKER}-payload`)).code, 0)
  await logged(`${MARKER}-handler`)
  writeFileSync(config, configText.replace('user:deploy=', `curl -u ${MARKER}-typo http://h/?a=`))
  agent.signal('SIGHUP')
  await logged(`${MARKER}-typo`)
  writeFileSync(config, configText)

  const secretIn = (name: string): string[] => readFileSync(path.join(dataDirectory, name), 'utf8').match(/[\w+/-]{40,}/g)!
  const secrets = [
    MARKER,
    ...['trust/node.key', 'trust/authority.key', 'trust/gossip-keys', 'api-token'].flatMap(secretIn),
    ...tokens.map(({ token }) => token.slice(-20)),
  ]
  const support = (...args: string[]): Promise<CliResult> => {
    const options = { cwd: cluster.directory, env: { ...process.env, ...environment } }
    return watchCli(
      spawn(process.execPath, [MAIN, 'support', '--api', agent.http, ...args], { ...options, stdio: ['ignore', 'pipe', 'pipe'] }),
    ).result
  }
  /** Runs the command and searches all of its archive. Gives its output, and a reader of the archive's files. */
  const collect = async (...args: string[]): Promise<{ said: string; file: string; read: (name: string) => string }> => {
    const { code, stdout: said, stderr } = await support(...args)
    assert.equal(code, 0, stderr)
    assert.doesNotMatch(stderr, /Warning/)
    const file = inside(/^Wrote (\S+),/.exec(said)![1]!)
    const all = execFileSync('gzip', ['-dc', file]).toString() + said
    for (const secret of secrets)
      assert.ok(
        !all.includes(secret),
        all.split('\n').find((line) => line.includes(secret)),
      )
    return { said, file, read: (name) => execFileSync('tar', ['-xzOf', file, '--wildcards', `*/${name}`]).toString() }
  }

  await t.test('of a running agent has everything but the secrets, and is private', async () => {
    const { said, file, read } = await collect()
    assert.doesNotMatch(said, /Missing/)
    assert.equal(statSync(file).mode & 0o777, 0o600)
    assert.ok(said.endsWith(read('README.txt')))
    assert.match(read('config.yaml'), /running agent[^]*role: web[^]*user:deploy=\[left out\][^]*restart=\[left out\]/)
    for (const name of ['log-agent.txt', 'log-journal.txt', 'log-file.txt'])
      assert.match(read(name), /"ready"[^]*an event handler failed/, name)
    assert.match(read('deliveries.json'), /hook-failed/)
    assert.match(read('doctor.json'), /"examined"/)
    assert.match(read('metrics.txt'), /^polycast_members\{status="alive"\} 1$/m)
    assert.match(read('data-directory.json'), /CN=s[^]*VmRSS/)
  })

  await t.test('replaces no file, and writes through no link', async () => {
    symlinkSync(inside('nowhere'), inside('link'))
    for (const name of ['agent.yaml', 'link']) assert.match((await support(name)).stderr, /already exists.*\n.*replaces no file/)
    assert.equal(readFileSync(config, 'utf8'), configText)
  })

  await t.test('of an agent that hangs says what is missing, also where journalctl hangs', async () => {
    agent.signal('SIGSTOP')
    writeFileSync(journalctl, '#!/bin/sh\nexec sleep 600\n')
    const { said, read } = await collect('hangs.tgz', '--timeout', '4s', '--config', config, '--data', dataDirectory)
    assert.match(said, /Missing:[^]*doctor\.json +no answer within[^]*log-journal\.txt +no answer within/)
    assert.match(read('config.yaml'), /gave no configuration[^]*role: web/)
    assert.match(read('data-directory.json'), /State: T/)
    assert.match(read('log-file.txt'), /an event handler failed/)
  })

  await t.test('of an agent that cannot start names the faulty option', async () => {
    await agent.end('SIGKILL')
    writeFileSync(journalctl, '#!/bin/sh\nexit 1\n')
    writeFileSync(config, `hooks: ["${MARKER} has no name"]`)
    await assert.rejects(agent.start())
    writeFileSync(path.join(dataDirectory, 'agent.log'), 'FATAL ERROR: out of memory\n')
    const { said, read } = await collect('down.tgz', '--config', config, '--data', dataDirectory, '--log', 'stderr', '--log', 'none')
    assert.match(said, /Missing:[^]*connection refused[^]*agent\.yaml:1: the option hooks is faulty[^]*log-2\.txt +it does not exist/)
    assert.match(read('log-1.txt'), /^polycast: The option hooks cannot be \[left out\]/m)
    assert.equal(read('log-file.txt'), 'FATAL ERROR: out of memory\n')
  })
})

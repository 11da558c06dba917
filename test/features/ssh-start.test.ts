/** A small delivery through a temporary cluster does no work that it does not need (docs/specs/23-ssh.md §5). */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { BareHosts } from '../testing/bare-hosts.ts'
import { MAIN, MIB, sampleBytes } from '../testing/cluster.ts'

const NEEDS_STRACE = { skip: spawnSync('strace', ['true']).status !== 0 && 'NOT RUN: needs Linux with strace' }

test('a small file for one host needs four sockets, no thread for transfers, and syncs only of the store', NEEDS_STRACE, async (t) => {
  const hosts = new BareHosts(t)
  const name = hosts.add('web1', { tools: ['node', 'sha256sum'] })
  const [source, trace] = [path.join(hosts.folder, 'source'), path.join(hosts.folder, 'trace')]
  const send = async (bytes: Uint8Array, program: string, ...args: string[]): Promise<void> => {
    writeFileSync(source, bytes)
    const ssh = ['--ssh', name, '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache']
    const env = { XDG_CACHE_HOME: hosts.folder, POLYCAST_SSH_WAY: 'relay' }
    await runProgram(program, [...args, MAIN, 'send', source, '--dest', 'got', ...ssh], { env })
    assert.ok(readFileSync(hosts.at(name, 'got')).equals(bytes))
  }
  await send(sampleBytes('first', 2 * MIB), process.execPath)

  // The agent must also start on a directory that has only the records of delivered files.
  const state = hosts.at(name, '.cache', `polycast-state-${process.getuid!()}`)
  const data = path.join(state, readdirSync(state)[0]!, 'data')
  assert.notDeepEqual(readdirSync(path.join(data, 'placed')), [])
  for (const entry of readdirSync(data)) if (entry !== 'placed') rmSync(path.join(data, entry), { recursive: true })
  await send(
    sampleBytes('second', MIB),
    'strace',
    '-fy',
    '--seccomp-bpf',
    '-o',
    trace,
    '-e',
    'listen,fsync,fdatasync,openat',
    process.execPath,
  )

  const calls = readFileSync(trace, 'utf8')
  // The seed listens for its API and for deliveries, and the host for its entrance and for deliveries.
  assert.equal(calls.match(/ listen\(/g)?.length, 4)
  assert.ok(calls.includes('/data-node.') && !calls.includes('/data-plane.worker.'))
  const synced = [...calls.matchAll(/sync\(\d+<.*?polycast-state-\d+\/[^/]+\/(?:data\/)?([^/>]+)/g)].map(([, entry]) => entry!)
  assert.ok(synced.includes('journal'))
  assert.deepEqual(
    synced.filter((entry) => !/^(?:contents|journal|placed|sent|data)\b/.test(entry)),
    [],
  )
})

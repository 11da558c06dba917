/**
 * The file that makes the cache apt's proxy for some hosts. `http_proxy` would send all hosts of all programs to the cache, which refuses
 * most of them. apt takes a proxy for one host only from its configuration, and reads the file in `APT_CONFIG` before /etc/apt.
 */
import { createHash } from 'node:crypto'
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import path from 'node:path'

/** apt reads the file as root, and has no way to quote a name. URLs allow quotes and semicolons in their hosts. */
const PLAIN_HOST = /^([\w.-]+|\[[\da-f:]+\])$/

/** Writes the file, and returns its path. Its name is a hash of its text, so shells that use different agents do not disturb each other. */
export async function writeAptConfig(address: URL, hosts: readonly string[], environment: NodeJS.ProcessEnv): Promise<string> {
  const odd = [address.hostname, ...hosts].find((host) => !PLAIN_HOST.test(host))
  if (odd !== undefined) throw new Error(`${odd} is not a host name`)
  const folder = path.resolve(environment['XDG_CACHE_HOME'] || path.join(homedir(), '.cache'), 'polycast')
  const lines = [
    '// Written by polycast cache env.',
    ...(await usersInclude(environment['APT_CONFIG'], folder)),
    // Without `Binary::http`, apt would take the same proxy for https, and the cache opens no tunnels.
    ...[...new Set(hosts)].map((host) => `Binary::http::Acquire::http::Proxy::${host.replaceAll(/[[\]]/g, '')} "${address.origin}";`),
  ]
  const text = `${lines.join('\n')}\n`
  const file = path.join(folder, `apt-${createHash('sha256').update(text).digest('hex').slice(0, 16)}.conf`)
  await mkdir(folder, { recursive: true })
  // An apt of another shell may be reading the file.
  await writeFile(`${file}.${process.pid}`, text, { mode: 0o644 })
  await rename(`${file}.${process.pid}`, file)
  return file
}

/** The line that keeps the user's own `APT_CONFIG` in force. After an earlier run it is in that run's file. */
async function usersInclude(present: string | undefined, folder: string): Promise<string[]> {
  if (present === undefined || present === '') return []
  const text = await readFile(present, 'utf8').catch(() => undefined) // apt goes on without a missing APT_CONFIG too.
  if (text === undefined) return []
  if (path.dirname(present) !== folder) return [`#include "${path.resolve(present)}";`]
  return text.split('\n').filter((line) => line.startsWith('#include '))
}

/**
 * Looks up this machine's users and groups by name: first in /etc/passwd and /etc/group, then with getent(1), which also asks a directory
 * service. A number stands for itself.
 */
import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'

/** The id of a user or group; undefined if the name is unknown. */
export async function findAccount(database: 'passwd' | 'group', name: string): Promise<number | undefined> {
  if (/^\d{1,10}$/.test(name)) return Number(name) < 2 ** 32 - 1 ? Number(name) : undefined
  if (!/^[^\s:-][^\n:]*$/.test(name)) return undefined
  const listed = numberOf(name, await readFile(`/etc/${database}`, 'utf8').catch(() => ''))
  return listed ?? numberOf(name, await askSystem(database, name))
}

/** The ids of the users that were added to a group. Users who have it as their primary group are not listed there. */
export async function findMembers(gid: number): Promise<number[]> {
  const lineIn = (lines: string): string[] | undefined =>
    lines
      .split('\n')
      .map((line) => line.split(':'))
      .find((fields) => fields[2] === String(gid))
  const fields = lineIn(await readFile('/etc/group', 'utf8').catch(() => '')) ?? lineIn(await askSystem('group', String(gid)))
  const ids = await Promise.all((fields?.[3] ?? '').split(',').map((name) => findAccount('passwd', name)))
  return ids.filter((id) => id !== undefined)
}

/** Finds the id in lines such as `www-data:x:33:…`. */
function numberOf(name: string, lines: string): number | undefined {
  for (const line of lines.split('\n')) {
    const [first, , number] = line.split(':')
    if (first === name && number !== undefined && /^\d+$/.test(number)) return Number(number)
  }
  return undefined
}

const ANSWER_MS = 10_000

function askSystem(database: string, name: string): Promise<string> {
  return new Promise((resolve) => {
    // getent fails for an unknown name, and may not be installed. In both cases the name counts as unknown.
    execFile('getent', [database, name], { timeout: ANSWER_MS }, (_error, answer) => resolve(answer))
  })
}

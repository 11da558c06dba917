import assert from 'node:assert/strict'
import { existsSync, readdirSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { machineName } from '../shared/private-folder.ts'
import { pruneCache } from './host-cache.ts'
import { layFiles } from '../shared/testing/laid-files.ts'

const version = (number: number): string => `${String(number).repeat(16)}-${number === 0 ? 'aarch64' : 'x86_64'}-gnu`
const part = (number: number): string => `node-${String(number).repeat(16)}`
const filesOf = (...numbers: number[]): string[] => numbers.flatMap((number) => [version(number), part(number), `${part(number)}.gz`])

/** Prunes a cache with the versions 0 to 3, of which 3 was used last. */
async function pruned(t: TestContext, kept: number, fresh: string[] = [], old: string[] = []): Promise<Set<string> | undefined> {
  const numbers = [0, 1, 2, 3]
  const plain = [...filesOf(...numbers).filter((name) => name.startsWith('node')), ...fresh, ...old].map((name) => [name, ''] as const)
  const root = layFiles(t, Object.fromEntries([...plain, ...numbers.map((one) => [`${version(one)}/node`, `-> ../${part(one)}`] as const)]))
  for (const [time, name] of [...old, ...numbers.map(version)].entries()) utimesSync(join(root, name), time, time)
  await pruneCache(root, kept)
  return existsSync(root) ? new Set(readdirSync(root)) : undefined
}

test('pruning keeps two versions for each system, and removes the leftovers of killed commands', async (t) => {
  const dead = `use.${version(1)}.99999999.${machineName()}`
  assert.deepEqual(await pruned(t, 2, [dead], ['partial.a', part(7), `use.${version(1)}.1.other`]), new Set(filesOf(0, 2, 3)))
})

test('while another command is filling the cache, pruning keeps its files', async (t) => {
  assert.ok((await pruned(t, 2, [part(7)]))?.has(part(7)))
  assert.ok((await pruned(t, 0, ['partial.a'], [part(7)]))?.has(part(7)))
})

test('cleaning removes everything except a version that is running, on this host or another', async (t) => {
  assert.equal(await pruned(t, 0), undefined)
  for (const mark of [`use.${version(1)}.${process.pid}.${machineName()}`, `use.${version(1)}.99999999.other.example`])
    assert.deepEqual(await pruned(t, 0, [mark]), new Set([mark, ...filesOf(1)]))
})

import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { namesLeftOut, partsCalled, partsToRun, QUICK } from './tiers.ts'
import { VARIATION_FILES, VARIED_BY } from './variation-files.ts'

const ROOT = path.resolve(import.meta.dirname, '../../..')

test('each file of process tests is in the folder of a tier, since no part would run it elsewhere', () => {
  const folders = [...['process', 'kubernetes', 'packages'].flatMap(partsCalled).map(({ name }) => name), 'storm', 'testbed']
  const files = readdirSync(path.join(ROOT, 'test'), { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.test.ts'))
  assert.deepEqual(new Set(files.map((file) => file.split('/')[0])), new Set(folders))
})

test('each file that only the release tier runs exists, and CI runs the file that it varies', () => {
  const varied = Object.keys(VARIED_BY).map((name) => `test/${name}.test.ts`)
  for (const file of [...VARIATION_FILES, ...varied]) assert.ok(existsSync(path.join(ROOT, file)), file)
  assert.ok(new Set(varied).isDisjointFrom(new Set(VARIATION_FILES)))
})

test('the quick tier installs no program, and leaves out the other tiers by name', () => {
  assert.ok(QUICK.parts.every(({ programs }) => programs === undefined))
  assert.equal(
    namesLeftOut(new Set(partsCalled('quick'))).join(' '),
    'slow storm features faults interop install testbed kubernetes release',
  )
})

test('of a tier that is partly chosen the other parts are named, and an unknown name has no parts', () => {
  assert.deepEqual(namesLeftOut(new Set(partsCalled('whole-sim'))).slice(-5), [
    'whole-testbed',
    'whole-kubernetes',
    'sabotage',
    'binary-node',
    'packages',
  ])
  for (const name of ['sluggish', 'constructor']) assert.deepEqual(partsCalled(name), [])
})

test('CI leaves out the release tier and nothing else', () => {
  assert.deepEqual(namesLeftOut(partsToRun(['ci'])), ['release'])
})

test('a part that reads the declarations brings the check of types with it', () => {
  const namesFor = (name: string): string[] => [...partsToRun([name])].map((part) => part.name)
  assert.deepEqual([namesFor('install'), namesFor('faults')], [['types', 'install'], ['faults']])
})

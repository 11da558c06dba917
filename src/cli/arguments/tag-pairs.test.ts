import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asFailure } from '../client/failure.ts'
import { tagsChangeOf, tagsOf } from './tag-pairs.ts'

test('when a key gets different values, the last one counts and a warning names it', async () => {
  const warnings: string[] = []
  const tags = await tagsOf('--tag', ['a=1,c=1', 'b=1', 'a=2', 'b=1', 'a=3'], (text) => warnings.push(text))
  assert.deepEqual(tags, { a: '3', b: '1' })
  assert.deepEqual(warnings, ['polycast: --tag gives the tag a several values, so only a=3 counts\n'])
})

test('a tag that is both set and deleted gets a warning, and the change stays as it was given', async () => {
  const warnings: string[] = []
  const change = await tagsChangeOf(['e=1', 'f=1'], ['e', 'g'], (text) => warnings.push(text))
  assert.deepEqual(change, { set: { e: '1', f: '1' }, remove: ['e', 'g'] })
  assert.deepEqual(warnings, ['polycast: --set and --delete both name the tag e, so it is set and not deleted\n'])
})

test('tags with commas between them are refused with the flags to write instead', async () => {
  const error = await tagsOf('--tag', ['a=1,b=2'], () => undefined).catch((raw: unknown) => raw)
  assert.equal((await asFailure(error)).body.message, '--tag takes one tag. Repeat it: --tag a=1 --tag b=2')
})

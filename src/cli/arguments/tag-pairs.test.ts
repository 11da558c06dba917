import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asFailure } from '../client/failure.ts'
import { tagsChangeOf, tagsOf } from './tag-pairs.ts'

test('a key with different values is refused, and a repeated tag is not', async () => {
  assert.deepEqual(await tagsOf('--tag', ['a=1', 'b=1', 'a=1']), { a: '1', b: '1' })
  await assert.rejects(tagsOf('--tag', ['a=1', 'b=1', 'a=2']), /--tag gives the tag a several values/)
})

test('a tag that is both set and deleted is refused', async () => {
  assert.deepEqual(await tagsChangeOf(['f=1'], ['g']), { set: { f: '1' }, remove: ['g'] })
  for (const key of ['canary=yes', 'a,b', 'zone*']) await assert.rejects(tagsChangeOf([], [key]), /names no tag/)
  await assert.rejects(tagsChangeOf(['e=1', 'f=1'], ['e', 'g']), /--set and --delete both name the tag e/)
})

test('tags with commas between them are refused with the flags to write instead', async () => {
  const error = await tagsOf('--tag', ['a=1,b=2']).catch((raw: unknown) => raw)
  assert.equal((await asFailure(error)).body.message, '--tag takes one tag. Repeat it: --tag a=1 --tag b=2')
})

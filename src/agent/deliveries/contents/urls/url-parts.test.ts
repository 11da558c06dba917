import assert from 'node:assert/strict'
import test from 'node:test'
import { UrlParts } from './url-parts.ts'

/** Gathers from members that hold so many bytes of a part; a negative count is a member that does not answer. Returns the calls. */
async function gather(held: readonly number[]): Promise<{ asked: number; lender: string | undefined }> {
  const seen = { asked: 0, lender: undefined as string | undefined }
  const calls = {
    handle: () => undefined,
    live: () => held.map((_, at) => ({ name: String(at), isSeed: false })),
    async call({ name }: { name: string }, _call: unknown, { lend }: { lend?: boolean }) {
      if (lend === true) seen.lender = name
      else seen.asked++
      const haveBytes = held[Number(name)]!
      if (haveBytes < 0) throw new Error('gone')
      return haveBytes === 0 ? null : { id: 'aa', haveBytes }
    },
  }
  const parts = { calls, clock: { now: () => 0 }, closing: new AbortController().signal, dataPlane: { content: async () => undefined } }
  await new UrlParts(parts as unknown as ConstructorParameters<typeof UrlParts>[0]).gather({ version: 'v', parts: ['aa'] }, async () => {})
  return seen
}

test('a part is fetched from the member that has most of it', async () => {
  assert.deepEqual(await gather([5, -1, 0, 9, 7]), { asked: 5, lender: '3' })
  assert.deepEqual(await gather([0, -1]), { asked: 2, lender: undefined })
})

test('the search ends once enough members have some of the part', async () => {
  const { asked, lender } = await gather(Array.from({ length: 1000 }, () => 5))
  assert.ok(asked < 100 && lender !== undefined, `${asked} members were asked`)
})

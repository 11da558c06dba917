import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokenLinks } from './doc-links.ts'

function brokenIn(file: string, text: string): string[] {
  const others = { 'docs/operating/trust.md': '# Trust\n## A `lost` seed, again\n```sh\n# no heading\n```', 'src/core/swarm/peer.ts': '' }
  return brokenLinks(new Map([...Object.entries(others), [file, text]]))
}

test('links, paths and names that exist pass, and so do URLs and patterns', () => {
  const lines = [
    '# Here',
    '[a](operating/trust.md#a-lost-seed-again) [b](../src/core) [c](#here) [d](https://example.com/docs/x.md)',
    'See src/core/swarm/peer.ts, `swarm/peer.ts`, `src/core/` and `src/**/*.test.ts`; `/live/cam.ts` is an address.',
  ]
  assert.deepEqual(brokenIn('docs/a.md', lines.join('\n')), [])
})

for (const [text, name] of [
  ['[a](trust.md)', 'trust.md'],
  ['[a](operating/trust.md#no-heading)', 'operating/trust.md#no-heading'],
  ['It is in src/core/peer.ts.', 'src/core/peer.ts'],
  ['`eer.ts`', 'eer.ts'],
]) {
  test(`${text} is named with its line`, () => {
    assert.deepEqual(brokenIn('docs/a.md', `# A\n${text}`), [`docs/a.md:2: ${name} does not exist`])
  })
}

test('a page that the code names must exist', () => {
  assert.deepEqual(brokenIn('src/a.ts', '// docs/operating/trust.md, docs/trust.md §2'), ['src/a.ts:1: docs/trust.md does not exist'])
})

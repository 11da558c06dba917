import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokenLinks, complaintsAboutLength } from './doc-links.ts'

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

function complaintsAbout(wordCounts: Record<string, number>): string[] {
  return complaintsAboutLength(new Map(Object.entries(wordCounts).map(([file, count]) => [file, '| a-word\n'.repeat(count / 2)])))
}

test('when the manual and all of docs/ are at their limits, they pass, and files that are no pages of docs/ do not count', () => {
  const others = { 'README.md': 10, 'docs/reference/openapi.json': 10 }
  assert.deepEqual(complaintsAbout({ 'docs/operating/a.md': 30_000, 'docs/specs/b.md': 140_000, ...others }), [])
})

test('when the manual has more than 30,000 words, the check says so', () => {
  assert.deepEqual(complaintsAbout({ 'docs/operating/a.md': 30_000, 'docs/b.md': 2 }), [
    'The manual has 30002 words, and may have 30000. Move rare cases to the reference.',
  ])
})

test('when all pages together have more than 170,000 words, the check says so, although the manual is short', () => {
  const pages = { 'docs/a.md': 2, 'docs/reference/b.md': 70_000, 'docs/specs/c.md': 70_000, 'docs/decisions/d.md': 30_000 }
  assert.deepEqual(complaintsAbout(pages), [
    'The folder docs/ has 170002 words, and may have 170000. Keep each fact in one place, and link to it.',
  ])
})

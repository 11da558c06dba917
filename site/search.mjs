// The search, which runs in the browser as a hook of the generator's search panel.
//
// It replaces the generator's results. Those match several words only as a phrase, and are cut to a few pages before a hook could rank them.

import { withBase } from '@rspress/core/runtime'

/** Specifications, decisions, benchmarks, the changelog and the pages for contributors. They come after the pages for users. */
const BACKGROUND = /^\/(?:docs\/(?:specs|decisions)|bench|src|test|ARCHITECTURE|CHANGELOG|CONTRIBUTING|STYLE)\b/
/** The reference loses a point, so that a task page comes first where both match alike. */
const REFERENCE = '/docs/reference/'
const MAX_HITS_PER_PAGE = 3
const EXCERPT_CHARACTERS = 120

/** @type {import('./pages.mjs').Section[] | undefined} */
let sections

/** Finds the sections that have every word of the query, the best first. The panel shows `results[0]`. @param {string} query */
export async function onSearch(query, results) {
  results[0].result = []
  if (query.trim() === '') return
  sections ??= await (await fetch(withBase('/sections.json'))).json()
  const [phrase, words] = [patternOf(query.trim()), query.trim().split(/\s+/).map(patternOf)]
  const found = sections
    .filter(({ title, heading, text }) =>
      words.every((word) => word.test(heading) || word.test(text) || (words.length > 1 && word.test(title))),
    )
    .map((section) => ({ ...section, score: scoreOf(section, phrase, words) - Number(section.link.startsWith(REFERENCE)) }))
    .toSorted((a, b) => BACKGROUND.test(a.link) - BACKGROUND.test(b.link) || b.score - a.score)
  const pages = [...Map.groupBy(found, ({ link }) => link.split('#')[0]).values()]
  results[0].result = pages.flatMap((page) => page.slice(0, MAX_HITS_PER_PAGE).map((section) => hitOf(section, phrase, words)))
}

/** Matches only at the start of a word, so that "NAT" does not find "destination". @param {string} text */
function patternOf(text) {
  return new RegExp(text.replaceAll(/\W/g, '\\$&').replace(/^\w/, '(?<![a-z])$&'), 'i')
}

/** A heading counts more than any text, and a short heading more than a long one. In a text, the phrase counts more than its words. */
function scoreOf({ heading, text }, phrase, words) {
  if (words.every((word) => word.test(heading))) return 4 + 1 / heading.length
  const countOf = (pattern) => text.split(pattern).length - 1
  const count = Math.min(...words.map(countOf))
  return words.filter((word) => word.test(heading)).length / words.length + Number(phrase.test(text)) + count / (count + 1)
}

/** A row of the panel shows the heading if that has the words, and else an excerpt of the text. */
function hitOf({ title, heading, text, link }, phrase, words) {
  const header = heading === title ? title : `${title} > ${heading}`
  const missing = words.filter((word) => !word.test(heading) && word.test(text))
  if (missing.length === 0) return { type: 'header', title, link, header, highlightInfoList: marksIn(header, words) }
  const start = Math.max(0, text.search(phrase.test(text) ? phrase : missing[0]) - EXCERPT_CHARACTERS / 3)
  const statement = `${heading}: …${text.slice(start, start + EXCERPT_CHARACTERS)}…`
  return { type: 'content', title, link, header, statement, highlightInfoList: marksIn(statement, words) }
}

/** @param {string} text @param {RegExp[]} words */
function marksIn(text, words) {
  const matches = text.matchAll(new RegExp(words.map(({ source }) => source).join('|'), 'gi'))
  return Array.from(matches, (match) => ({ start: match.index, length: match[0].length }))
}

/** Holds comments against two rules of STYLE.md that a program can judge: the length of a line, and a clause as a sentence's subject. */
import type { Texts } from './doc-links.ts'

const MAX_LINE_CHARACTERS = 140
const CODE = /\.(tsx?|mjs)$/
const COMMENT_LINE = /^\s*(?:\/\*\*?|\*(?![\w/[#])|\/\/) ?(.*)$/
const CLAUSE = /(?:^|[.!?] )((?:What|Who|Whom|Whose|Whoever|Whatever|Whichever) [^.?]*)(?:\.|$)/

/** @returns a line `FILE:LINE: …` for each fault. */
export function complaintsAboutComments(texts: Texts): string[] {
  return [...texts].flatMap(([file, text]) => {
    if (!CODE.test(file)) return []
    return text.split('\n').flatMap((line, index) => {
      const complaint = complaintAbout(line)
      return complaint === undefined ? [] : `${file}:${index + 1}: ${complaint}`
    })
  })
}

function complaintAbout(line: string): string | undefined {
  const comment = COMMENT_LINE.exec(line)?.[1]
  if (comment === undefined) return undefined
  if (line.length > MAX_LINE_CHARACTERS) return `the comment is longer than ${MAX_LINE_CHARACTERS} characters`
  const clause = CLAUSE.exec(comment)?.[1]
  return clause && `"${clause.slice(0, 40)}" has a clause for a subject: begin with the thing itself`
}

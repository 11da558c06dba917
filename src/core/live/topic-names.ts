/** Names of topics and streams, and the patterns that choose among them (docs/specs/16-chains.md §1). */
import { utf8Encode } from '../lib/bytes.ts'

/** A name is part of a key in the node's state, and such a key has at most 256 bytes. */
const MAX_NAME_BYTES = 200

/** Says why a text is not a valid pattern; undefined if it is valid. */
export function patternProblem(pattern: string): string | undefined {
  if (/[\p{Cc}\p{Cs}]/u.test(pattern)) return 'it has a control character'
  if (utf8Encode(pattern).length > MAX_NAME_BYTES) return `it is longer than ${MAX_NAME_BYTES} bytes`
  const levels = pattern.split('/')
  // HTTP clients remove dot segments from a path.
  if (levels.some((level) => ['', '.', '..'].includes(level))) return 'one of its levels is empty, "." or ".."'
  if (levels.some((level) => level.includes('*') && level !== '*' && level !== '**')) return '* and ** stand for whole levels, as in a/*/c'
  return levels.slice(0, -1).includes('**') ? '** can only be its last level' : undefined
}

/** Says why a text is not a valid topic; undefined if it is valid. */
export function topicProblem(topic: string): string | undefined {
  return topic.includes('*') ? 'only subscribers can use *' : patternProblem(topic)
}

/** Says why a text is not a valid stream name; undefined if it is valid. Stream names appear unescaped in playlists. */
export function streamProblem(name: string): string | undefined {
  if (/^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]{0,47}$/u.test(name)) return undefined
  return 'it takes 1 to 48 letters, digits, dots, hyphens and underscores, and begins with a letter or a digit'
}

/** Whether a pattern matches a topic, or every topic that a second pattern matches. `*` is one level; `**` is zero or more levels. */
export function covers(pattern: string, topic: string): boolean {
  if (!pattern.includes('*')) return pattern === topic
  const wanted = pattern.split('/')
  const levels = topic.split('/')
  for (const [index, level] of wanted.entries()) {
    if (level === '**') return true
    const given = levels[index]
    if (given === undefined || given === '**' || (level !== '*' && level !== given)) return false
  }
  return wanted.length === levels.length
}

/** Names of topics and streams, and the patterns that choose among them (docs/specs/16-chains.md §1). */
import { utf8Encode } from '../lib/bytes.ts'

/** A name is a part of a key of the node's state, which has 256 bytes at the most. */
const MAX_NAME_BYTES = 200

/** Why a text is no pattern; undefined where it is one. */
export function patternProblem(pattern: string): string | undefined {
  if (/[\p{Cc}\p{Cs}]/u.test(pattern)) return 'it has a control character'
  if (utf8Encode(pattern).length > MAX_NAME_BYTES) return `it is longer than ${MAX_NAME_BYTES} bytes`
  const levels = pattern.split('/')
  // Clients of HTTP take dots out of a path.
  if (levels.some((level) => ['', '.', '..'].includes(level))) return 'one of its levels is empty, "." or ".."'
  if (levels.some((level) => level.includes('*') && level !== '*' && level !== '**')) return '* and ** stand for whole levels, as in a/*/c'
  return levels.slice(0, -1).includes('**') ? '** can only be its last level' : undefined
}

/** Why a text is no topic; undefined where it is one. */
export function topicProblem(topic: string): string | undefined {
  return topic.includes('*') ? 'only subscribers can use *' : patternProblem(topic)
}

/** Why a text is no name of a stream; undefined where it is one. Such names stand as they are in playlists. */
export function streamProblem(name: string): string | undefined {
  if (/^[\p{L}\p{N}][\p{L}\p{M}\p{N}._-]{0,47}$/u.test(name)) return undefined
  return 'it takes 1 to 48 letters, digits, dots, hyphens and underscores, and begins with a letter or a digit'
}

/** Whether a pattern means a topic, or all that another pattern means. `*` is one level, `**` any number of levels, also none. */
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

/** A topic as a part of a request's path. */
import { patternProblem } from '../../core/live/topic-names.ts'
import { failure } from '../client/failure.ts'

/** Errors: topic-invalid, because some names would ask for another route. */
export async function topicPath(topic: string): Promise<{ topic: string }> {
  const reason = patternProblem(topic)
  if (reason !== undefined) throw await failure('topic-invalid', { topic: JSON.stringify(topic.slice(0, 200)), reason })
  return { topic }
}

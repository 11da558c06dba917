/** The releases of a destination as the HTTP API and the CLI describe them. Clients import only the types. */
import { z } from 'zod'
import { answer } from '../../../schemas/named-objects.ts'
import type { Inferred } from '../../../schemas/inferred.ts'

const optional = z.optional
const text = z.string()

/** One step of the history. Deliveries of the content that was already on top belong to the same step. */
export type ReleaseInfo = Inferred<typeof releaseInfo>
const releaseInfo = answer(
  'Release',
  'One step in the history of a destination. Sending the content that is already on top adds no step.',
  {
    id: text.describe('the first delivery of the step'),
    repeats: z.array(text).describe('the other deliveries of the same content'),
    contentId: optional(text),
    name: text,
    selector: text,
    createdAt: z.number().describe('milliseconds since 1970'),
    origin: optional(text),
    /** `undone`: it was good, and an undo has taken it back. */
    state: z
      .enum(['running', 'good', 'failed', 'halted', 'undone'])
      .describe('an undo returns only to a good one, unless it names another'),
    isDesired: z.boolean().describe('some members are to run it'),
    isStanding: z.boolean().describe('members that come later get it'),
    lapse: optional(text.describe('why they do not, although it stands')),
  },
)

/** The release that one member runs. */
export type MemberRelease = Inferred<typeof memberRelease>
const memberRelease = answer('MemberRelease', 'The release that one member runs, by its own answer.', {
  name: text,
  /** `desired`: it runs the release that it should. `other`: another one. `none`: it has no release. `unknown`: it did not say. */
  state: z.enum(['desired', 'other', 'none', 'unknown']),
  contentId: optional(text),
  desiredContentId: optional(text),
  path: optional(text.describe('the folder that `current` leads to')),
  /** Why it did not say. */
  reason: optional(text.describe('why the state is unknown')),
  isOff: optional(z.boolean().describe('only with `all`: the machine is off, and the state is that of its last report')),
  lastHeardAt: optional(z.number().describe('for a machine that is off, milliseconds since 1970')),
  lacksSince: optional(z.number().describe('only with `all`: when the desired release was ordered, if the machine lacks it')),
})

export type DestinationInfo = Inferred<typeof destinationInfo>
const destinationInfo = answer('Destination', 'A destination of releases.', {
  dest: text,
  releases: z.array(releaseInfo).describe('oldest first'),
  /** Left out of a list of all destinations. */
  members: optional(z.array(memberRelease).describe('only if `dest` or `all` was asked for')),
})

export const destinationList = answer('DestinationList', 'Destinations of releases.', {
  destinations: z.array(destinationInfo),
  notice: optional(text.describe('a sentence for a person, if the caller does not see all releases')),
})

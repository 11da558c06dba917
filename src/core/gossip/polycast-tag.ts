/** Tells a Polycast node from a plain Serf agent. This is a separate file, so that importing it does not load the machines. */

/** The tag that marks a member as a Polycast node. Its value is the swarm port. */
export const POLYCAST_TAG = 'polycast'

/** Whether a member speaks more than Serf. */
export function isPolycast(member: { readonly tags: ReadonlyMap<string, string> }): boolean {
  return member.tags.has(POLYCAST_TAG)
}

/**
 * The header by which an agent marks its requests to a source. Somebody else has chosen their URL, and that may be an agent's own port.
 * The kernel would show such a request as the agent's user's, so the servers of an agent give it none of that user's rights.
 */
export const SOURCE_MARK = 'polycast-source'

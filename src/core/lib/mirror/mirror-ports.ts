/** The facts about the mirror's ports that the agent and `polycast image setup` share (docs/specs/12-images.md §7). */

/** The default port of the option `mirror`. Any user can listen there while the agent is stopped. */
export const MIRROR_PORT = 5001

/** The port that setup gives to engines. A mirror at `MIRROR_PORT` listens here too, if the agent may use ports below 1024. */
export const PRIVILEGED_MIRROR_PORT = 501

/** The mirror of every version refuses CONNECT with this text. Setup uses it to tell the mirror from other programs. */
export const TUNNEL_REFUSAL = 'this is a mirror of images and no proxy: it opens no tunnel'

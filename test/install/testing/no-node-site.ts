/**
 * Tests must not depend on nodejs.org. Nothing can listen at port 0, so a build with this variable takes the pinned Node from the npm
 * registry.
 */
export const WITHOUT_NODE_SITE = { NODEJS_ORG_MIRROR: 'http://127.0.0.1:0' }

/** The user names that mark a registry's login as a token. The command line gives them, and the agent reads them. */

/** The user of a login whose password is an identity token, as credential helpers name it. A token server exchanges that for a token. */
export const IDENTITY_TOKEN_USER = '<token>'
/** The user of a login whose password is a bearer token for the registry itself. */
export const REGISTRY_TOKEN_USER = '<registrytoken>'

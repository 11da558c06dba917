/** Options of the cache for models and packages. */

export const CACHE_PORT = 5002

export const CACHE_OPTIONS = {
  cache: {
    key: 'cache',
    kind: 'upstream-list',
    default: [],
    placeholder: 'NAME=URL',
    summary: 'an upstream whose downloads go through the cluster: pypi=https://pypi.org; may be repeated',
    doc: 'The servers that clients may download from through this agent, each with a name. http://127.0.0.1:5002/NAME/ then stands for the URL, and the same port is an http_proxy for its host. Large files leave the upstream once for the whole cluster, and count against the quota of images. The file takes a list, or a map of names to URLs. Without an upstream there is no such port. docs/operating/models-and-packages.md has details.',
  },
  cacheViaSeeds: {
    key: 'cache-via-seeds',
    kind: 'upstream-names',
    default: [],
    placeholder: 'NAME',
    summary: 'an upstream of the cache that only seeds may reach, or * for all; may be repeated',
    doc: 'A member asks these upstreams through a seed, and needs no way out of its own. Set it on seeds and members alike, with the same URLs in the option cache. No credential is passed to a seed, so members get only public files from these upstreams.',
  },
  cacheCredentials: {
    key: 'cache-credentials',
    kind: 'upstream-names',
    default: [],
    placeholder: 'NAME',
    summary: 'an upstream of the cache that gets the logins of clients, or * for all; may be repeated',
    doc: "All upstreams share the cache's host name, so a tool sends the password in ~/.netrc with its requests for each of them. The cache passes the headers Authorization and Cookie only to the upstreams named here. No name is needed if the cache has a single upstream, for the token of Hugging Face, and for clients that use the cache as a proxy. The upstreams named here may get each other's logins. If the path of an upstream holds a token, other users than root and the agent's own can use it only if it is named here.",
  },
  cacheBind: {
    key: 'cache-bind',
    kind: 'address',
    default: { computed: 'port 5002 of the address that http-bind has where that is a loopback one, else of 127.0.0.1' },
    placeholder: 'HOST:PORT',
    summary: 'address of the cache for models and packages',
    doc: 'Where the agent serves the upstreams of the option cache. It listens only for this machine, unless insecure allows another address. The port has no TLS and asks for no token.',
  },
} as const

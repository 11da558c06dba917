/**
 * The settings of registries (docs/specs/12-images.md §6). The operator writes them into the file of the option `registries-file`.
 * `polycast image setup` writes those that it finds in an engine's files into `ENGINE_SETTINGS_DIRECTORY/ENGINE.json`.
 *
 * Only the types are here, since both sides need them. The agent has the schema.
 */

/** The default of the option `engine-settings`. */
export const ENGINE_SETTINGS_DIRECTORY = '/etc/polycast/engines'

/** A request with this header is served by the named engine's file alone, and is refused if the agent does not have that file. */
export const ENGINE_HEADER = 'polycast-engine'

/**
 * The engines that have a settings file. For each registry, `polycast image pull` follows the first engine that has upstreams for it. If
 * none has, it follows the first that has any other settings for it.
 */
export const SETTINGS_ENGINES = ['containerd', 'k3s', 'crio', 'podman', 'docker'] as const
export type SettingsEngine = (typeof SETTINGS_ENGINES)[number]

/** The file beside an engine's settings that lists the ids of the users who run it without root, one in each line. */
export function usersFileOf(engine: SettingsEngine): string {
  return `${engine}.users`
}

/** How a host is reached. Relative paths begin at the directory of the settings' file. */
export interface HostSettings {
  /** Files with certificate authorities in PEM, which are trusted beside the machine's. */
  readonly ca?: readonly string[] | undefined
  /** Client certificates in PEM. Without `key`, the file of `cert` holds the key too. */
  readonly client?: readonly { readonly cert: string; readonly key?: string | undefined }[] | undefined
  /** With false, any certificate is accepted. */
  readonly verify?: boolean | undefined
  /** True if the host speaks plain HTTP, and false if it speaks TLS even on loopback. The scheme of an upstream's `url` overrides this. */
  readonly http?: boolean | undefined
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** A file with `USER:PASSWORD`, the agent's own login. */
  readonly login?: string | undefined
}

/** A place that is asked for a registry's images: `URL/PREFIX/NAME/manifests/TAG`. */
export interface UpstreamSettings extends HostSettings {
  /** The root of the API. Without a path it is `/v2`; a path is taken as it is. Without `url` the upstream is the registry itself. */
  readonly url?: string | undefined
  /** A path that is put before the names of repositories. */
  readonly prefix?: string | undefined
  /** `resolve` allows requests for tags, `pull` those for digests. The default is both. */
  readonly capabilities?: readonly ('pull' | 'resolve')[] | undefined
  /** Whether requests name the registry in `?ns=`, as containerd's do at a mirror. */
  readonly ns?: boolean | undefined
  /** Whether a client's credential may be sent to this upstream. By default it goes only to the registry itself. */
  readonly credentials?: boolean | undefined
}

/** A file or directory of an engine, as it was when setup had finished. */
export interface SettingsInput {
  /** The absolute path, as the engine sees it. */
  readonly path: string
  /** The hash in hex of a file's bytes, or of a directory's sorted names joined by line feeds. It is null if the path did not exist. */
  readonly sha256: string | null
  /** A file's size. It is compared if the agent may not read the file. */
  readonly bytes?: number | undefined
}

/** The settings of one registry. Those of `HostSettings` apply wherever its host is asked, also as another registry's upstream. */
export interface RegistrySettings extends HostSettings {
  /** The upstreams, in the order in which they are asked. The registry itself is asked only if it is listed, or if there is no list. */
  readonly upstreams?: readonly UpstreamSettings[] | undefined
  /** With true, the agent refuses every request for the registry. */
  readonly blocked?: boolean | undefined
  /** With `seeds`, other members never connect to the upstreams. */
  readonly via?: 'any' | 'seeds' | undefined
  /** With true, every member may have the images that the agent's login, client certificate and headers open. */
  readonly shared?: boolean | undefined
  /** The engine's files that this entry was made from. If one of them has changed, the entry is outdated. */
  readonly inputs?: readonly SettingsInput[] | undefined
}

/** The proxies of an engine, as the values of `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`. */
export interface ProxyVariables {
  readonly http?: string | undefined
  readonly https?: string | undefined
  readonly exceptions?: string | undefined
}

export interface RegistrySettingsFile {
  /** These proxies replace the agent's own for the requests that this file serves. */
  readonly proxy?: ProxyVariables | undefined
  /**
   * The settings by `HOST[:PORT]`, `HOST[:PORT]/PATH`, `*.DOMAIN` or `*`; the longest match wins. The key's PATH is removed from the names
   * that are sent to an upstream with `url`.
   */
  readonly registries: Readonly<Record<string, RegistrySettings>>
  /** The engine's files that these settings were made from. If one of them has changed, the whole file is outdated. */
  readonly inputs?: readonly SettingsInput[] | undefined
}

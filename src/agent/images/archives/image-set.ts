/** Images with their manifests, as an archive holds them and as a registry would serve them. */

/** A manifest or an index. */
export interface StoredManifest {
  readonly mediaType: string
  readonly bytes: Uint8Array
}

export interface ImageSet {
  /**
   * `names` are spelled as the archive has them, and are empty if it has none or only bare `tags`. `digest` is that of a manifest or an
   * index in `manifests`, and no two images have the same one.
   */
  readonly images: readonly { readonly names: readonly string[]; readonly tags?: readonly string[]; readonly digest: string }[]
  /** The manifests by digest, including all those that an index lists. */
  readonly manifests: ReadonlyMap<string, StoredManifest>
}

export const OCI_INDEX = 'application/vnd.oci.image.index.v1+json'
export const OCI_MANIFEST = 'application/vnd.oci.image.manifest.v1+json'
export const DOCKER_LIST = 'application/vnd.docker.distribution.manifest.list.v2+json'
export const DOCKER_MANIFEST = 'application/vnd.docker.distribution.manifest.v2+json'

/** The annotations that name an entry of `index.json`. The first has a whole name, and the second a whole name or a bare tag. */
export const CONTAINERD_NAME = 'io.containerd.image.name'
export const OCI_NAME = 'org.opencontainers.image.ref.name'
